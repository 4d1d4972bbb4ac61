/** Tests the lock on a data directory. lmdb/processes.test.ts covers processes that race for it or are killed. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { DirectoryLock } from '../../../src/platform/disk/directory-lock.js';
import { requireBuild } from '../../support/dist.js';
import { needs, NEEDS_LINUX } from '../../support/requirements.js';

const MODULE = new URL('../../../dist/platform/disk/directory-lock.js', import.meta.url).href;
const UNSHARE = ['--map-root-user', '--net', '--pid', '--fork', '--mount-proc'];
const NEEDS_NAMESPACES = needs('namespaces', spawnSync('unshare', [...UNSHARE, 'true']).status === 0);
const IN_USE: unknown = expect.objectContaining({ code: 'NODE_ID_IN_USE' });

let folder: string;

beforeEach(() => {
  const parent = mkdtempSync(join(tmpdir(), 'dcache-lock-'));
  folder = join(parent, 'data');
  return () => rmSync(parent, { recursive: true });
});

function lock(dir = folder): DirectoryLock {
  const held = new DirectoryLock(dir);
  onTestFinished(() => held.release());
  held.acquire();
  return held;
}

const lockingSource = (): string =>
  `import('${MODULE}').then(({ DirectoryLock }) => new DirectoryLock(${JSON.stringify(folder)}).acquire())`;

test('a directory is refused under any name until it is released, and needs no file for that', () => {
  const held = lock();
  symlinkSync(folder, `${folder}-link`);
  expect(() => lock()).toThrow(IN_USE);
  expect(() => lock(`${folder}-link`)).toThrow(IN_USE);
  expect(readdirSync(folder)).toEqual([]);
  held.release();
  lock();
});

test('a process with its own process IDs, mounts and network is refused', NEEDS_NAMESPACES, () => {
  requireBuild();
  const run = () => spawnSync('unshare', [...UNSHARE, process.execPath, '-e', lockingSource()], { encoding: 'utf8' });
  const held = lock();
  expect(run().stderr).toContain('is locked by another process, which may be in another container');
  held.release();
  expect(run().status).toBe(0);
});

test('a directory held by another thread of this process is refused until that thread exits', NEEDS_LINUX, async () => {
  requireBuild();
  const report = "() => require('node:worker_threads').parentPort.on('message', () => {}).postMessage('holds')";
  const other = new Worker(`${lockingSource()}.then(${report})`, { eval: true });
  expect(await once(other, 'message')).toEqual(['holds']);
  expect(() => lock()).toThrow('already open in this process');
  await other.terminate();
  lock();
});

test('a directory that replaces the locked one is locked too, and the first may come back', async () => {
  const held = lock();
  renameSync(folder, `${folder}-old`);
  await held.renew();
  mkdirSync(folder);
  await held.renew();
  expect(() => lock()).toThrow(IN_USE);
  renameSync(`${folder}-old`, folder);
  await held.renew();
  expect(() => lock()).toThrow(IN_USE);
});

test('a node learns that another one has taken the replacement of its directory', async () => {
  const held = lock();
  rmSync(folder, { recursive: true });
  lock();
  await expect(held.renew()).rejects.toThrow(IN_USE);
});

test('a path that is a file is refused with the remedy', () => {
  writeFileSync(folder, '');
  expect(() => lock()).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
});

test('the claim of a running 0.11.0 node is respected, and those of ended ones are removed', NEEDS_LINUX, () => {
  const { ppid } = process;
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim().replaceAll('-', '');
  const ticks = readFileSync(`/proc/${ppid}/stat`, 'utf8').split(') ').at(-1)?.split(' ')[19];
  const live = join(folder, `claim-${ppid}-${ppid}-${boot}t${ticks}-0a`);
  mkdirSync(folder);
  writeFileSync(live, 'holds');
  expect(() => lock()).toThrow(`locked by process ${ppid}`);
  renameSync(live, join(folder, `claim-${ppid}-${ppid}-anotherboott${ticks}-0a`));
  writeFileSync(join(folder, `claim-${2 ** 22 + 1}-${2 ** 22 + 1}--0b`), 'holds');
  lock();
  expect(readdirSync(folder)).toEqual([]);
});
