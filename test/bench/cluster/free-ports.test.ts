import { execFileSync } from 'node:child_process';
import { createServer } from 'node:net';
import { expect, test } from 'vitest';
import { freePorts, isFree } from '../../../src/bench/cluster/free-ports.js';
import { NEEDS_LINUX } from '../../support/requirements.js';

test('ports are free and distinct', async () => {
  const ports = await freePorts(50);
  expect(new Set(ports).size).toBe(50);
  expect(await Promise.all(ports.map(isFree))).not.toContain(false);
});

// Other systems have no abstract sockets, so port collisions are only unlikely there.
test('a port is claimed: another process cannot claim it as well', NEEDS_LINUX, async () => {
  const [port = 0] = await freePorts(1);
  const program = `require('node:net').createServer().once('error', (error) => console.log(error.code)).listen('\\0dcache-port-${port}', () => process.exit())`;
  expect(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' })).toBe('EADDRINUSE\n');
});

test('a port with a listener is not free', async () => {
  const [port = 0] = await freePorts(1);
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  expect(await isFree(port)).toBe(false);
  await new Promise((resolve) => server.close(resolve));
});
