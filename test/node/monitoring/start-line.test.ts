/**
 * Tests the restart command that a node prints. Pasting it must start the same node from any directory and terminal.
 */
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import { startLine } from '../../../src/node/monitoring/start-line.js';

const lineOf = (options: NodeOptions, ordinal = 1): string =>
  startLine(options, resolveConfig(options, ordinal), 'dcache');

test('a node of the default layout names its id, its code and its data directory', () => {
  expect(lineOf({ nodes: 3 }, 2)).toBe(
    `dcache node start --id n2 --mode ecc --nodes 3 --k 2 --m 1 --data-dir ${resolve('.dcache/ecc/n2')}`,
  );
});

test('all other settings that differ from the defaults are included, with absolute paths', () => {
  const own = { id: 'a', mode: 'raft', peers: ['a=10.0.0.1:7201', 'b=10.0.0.2:7201'], dataDir: "/srv/ann's" };
  const addresses = { listen: '10.0.0.1:7101', controlListen: '10.0.0.1:7201', redisListen: 'off' };
  const files = { tlsCert: 'tls/a.crt', tlsKey: '/tls/a.key', tlsCa: 'tls/ca.crt' };
  const line = lineOf({ ...own, ...addresses, ...files, maxMemory: '2gb', insecure: true, logLevel: 'info' });
  expect(line).toBe(
    [
      `dcache node start --id a --mode raft --peers a=10.0.0.1:7201,b=10.0.0.2:7201 --data-dir '/srv/ann'\\''s'`,
      '--listen 10.0.0.1:7101 --control-listen 10.0.0.1:7201 --redis-listen off --max-memory 2gb',
      `--tls-cert ${resolve('tls/a.crt')} --tls-key /tls/a.key --tls-ca ${resolve('tls/ca.crt')} --insecure`,
    ].join(' '),
  );
});

test('settings from a configuration file are omitted, except paths that depend on the directory', () => {
  const options = { configFile: 'a.yaml', maxMemory: '2gb', tlsCa: 'ca.crt', tlsCert: '/a.crt', tlsKey: '/a.key' };
  const origins = { maxMemory: 'line 1', tlsCa: 'line 2', tlsCert: 'line 3', tlsKey: 'line 4' };
  const line = lineOf({ ...options, origins, eviction: 'lru' });
  expect(line).toContain(` --config ${resolve('a.yaml')} --eviction lru --tls-ca ${resolve('ca.crt')}`);
  expect(line).not.toContain('--max-memory');
});

test('it omits the flags that apply only to the original start', () => {
  expect(lineOf({ replace: true, supervised: true })).not.toMatch(/--replace|--supervised/);
});
