import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { checkOutput, OutputFile, replaceFiles } from '../../../src/cli/output/output-file.js';
import { DCACHE } from '../../support/process-cluster.js';
import { needs, NEEDS_DEV_FULL } from '../../support/requirements.js';

const IS_ROOT = process.getuid?.() === 0;
const MODULE = pathToFileURL(join(import.meta.dirname, '../../../dist/cli/output/output-file.js')).href;

let folder: string;
let path: string;

beforeEach(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'dcache-test-'));
  path = join(folder, 'backup');
  fs.writeFileSync(path, 'previous');
});
afterEach(() => fs.rmSync(folder, { recursive: true, force: true }));

const read = (file = path): string => fs.readFileSync(file, 'utf8');

function expectOnly(content: string): void {
  expect([read(), fs.readdirSync(folder)]).toEqual([content, ['backup']]);
}

/** Arguments for Node that replace `target` with "new", as a user without privileges. */
function replacing(target: string, mode = 'private'): string[] {
  const program = `const { replaceFiles } = await import('${MODULE}');
    if (process.argv[2] === 'unprivileged' && process.getuid() === 0) process.setuid(10001);
    replaceFiles({ path: process.argv[1], content: 'new', mode: '${mode}' });`;
  return ['--input-type=module', '-e', program, target];
}

describe('an output file', () => {
  test('is replaced by the commit, and not before', () => {
    checkOutput(path);
    const file = new OutputFile(path);
    file.write('new');
    expect(read()).toBe('previous');
    file.commit();
    file.close();
    expectOnly('new');
  });

  test('is unchanged if another file of the same command cannot be written', () => {
    const files = [path, join(folder, 'missing/file')].map((each) => ({ path: each, content: 'new' }));
    expect(() => replaceFiles(...files)).toThrow(/missing.file cannot be written/);
    expectOnly('previous');
  });

  test('keeps its permissions and owner if it is ordinary', () => {
    fs.chmodSync(path, 0o640);
    if (IS_ROOT) fs.chownSync(path, 10001, 10002);
    const { mode, uid, gid } = fs.statSync(path);
    replaceFiles({ path, content: 'new', mode: 'ordinary' });
    expect(fs.statSync(path)).toMatchObject({ mode, uid, gid });
    replaceFiles({ path, content: 'key', mode: 0o600 });
    expect(fs.statSync(path).mode & 0o777).toBe(0o600);
  });

  test.each(['backup', 'not-there-yet'])('is private by default, whatever the umask and the mode of %s', (name) => {
    fs.chmodSync(path, 0o666);
    const target = join(folder, name);
    spawnSync('sh', ['-c', 'umask 0; exec "$@"', 'sh', process.execPath, ...replacing(target)]);
    expect([read(target), fs.statSync(target).mode & 0o777]).toEqual(['new', 0o600]);
  });

  test('is refused if all users can read it and it belongs to another', needs('root', IS_ROOT), () => {
    fs.chmodSync(folder, 0o777);
    fs.chmodSync(path, 0o666);
    const replace = (): string => spawnSync(process.execPath, [...replacing(path), 'unprivileged']).stderr.toString();
    expect([replace(), read()]).toEqual([expect.stringContaining('all users can read it'), 'previous']);
    fs.chmodSync(path, 0o662);
    expect([replace(), read()]).toEqual(['', 'new']);
  });

  test.each(['backup', 'not-there-yet'])('is written through a symbolic link to %s', (name) => {
    const link = join(folder, 'latest');
    fs.symlinkSync(name, link);
    replaceFiles({ path: link, content: 'new' });
    expect([fs.readlinkSync(link), read(join(folder, name))]).toEqual([name, 'new']);
  });

  test('is written in a read-only directory, and refused if it is read-only itself', () => {
    fs.chmodSync(path, 0o444);
    fs.chmodSync(folder, 0o777);
    expect(spawnSync(process.execPath, [...replacing(path), 'unprivileged']).stderr.toString()).toContain('EACCES');
    expectOnly('previous');
    fs.chmodSync(path, 0o666);
    fs.chmodSync(folder, 0o555);
    const { status } = spawnSync(process.execPath, [...replacing(path, 'ordinary'), 'unprivileged']);
    fs.chmodSync(folder, 0o700);
    expect(status).toBe(0);
    expectOnly('new');
  });

  test('may be stdout, also where that appends to a file', () => {
    expect(spawnSync(process.execPath, replacing('/dev/stdout')).stdout.toString()).toBe('new');
    const fd = fs.openSync(path, 'a');
    spawnSync(process.execPath, replacing('/dev/stdout'), { stdio: ['ignore', fd, 'inherit'] });
    fs.closeSync(fd);
    expectOnly('previousnew');
  });

  test('may be a named pipe', async () => {
    const pipe = join(folder, 'pipe');
    spawnSync('mkfifo', [pipe]);
    checkOutput(pipe);
    const exited = once(spawn(process.execPath, replacing(pipe)), 'exit');
    expect(await fs.promises.readFile(pipe, 'utf8')).toBe('new');
    expect([await exited, fs.statSync(pipe).isFIFO()]).toEqual([[0, null], true]);
  });

  test('is rejected in advance if its directory is missing, or it is a directory', () => {
    expect(() => checkOutput(join(folder, 'missing/run.json'))).toThrow(/--output: the directory .*missing/);
    expect(() => checkOutput(folder)).toThrow(/is a directory; specify a file/);
  });

  // Only Linux has a device that is always full.
  test('that does not fit on the disk is reported as such', NEEDS_DEV_FULL, () => {
    const write = (): void => replaceFiles({ path: '/dev/full', content: '{}' });
    expect(write).toThrow(/\/dev\/full cannot be written: ENOSPC.*free some disk space or choose another file/);
    expect(write).toThrow(expect.objectContaining({ code: 'DISK_FULL' }) as Error);
  });
});

test.each([
  { signal: undefined, timeout: '100ms' },
  { signal: 'SIGINT', timeout: '5m' },
  { signal: 'SIGTERM', timeout: '5m' },
] as const)('a dump that fails or is interrupted keeps the previous file: $signal', async ({ signal, timeout }) => {
  const silent = createServer((socket) => socket.on('error', () => socket.destroy()).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const endpoint = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const dump = spawn(process.execPath, [DCACHE, 'kv', 'dump', '-o', path, '-e', endpoint, '--timeout', timeout]);
  silent.once('connection', () => signal !== undefined && dump.kill(signal));
  await once(dump, 'exit');
  silent.close();
  expect([dump.exitCode === 0, dump.signalCode]).toEqual([false, signal ?? null]);
  expectOnly('previous');
});
