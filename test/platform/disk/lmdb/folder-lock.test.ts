/**
 * Tests the lock on a data directory, with claims by live, dead and slow processes. processes.test.ts covers concurrent
 * claims by several processes.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { lockDir } from '../../../../src/platform/disk/lmdb/folder-lock.js';
import { openRaftLog } from '../../../../src/platform/disk/lmdb/open-log.js';
import { requireBuild } from '../../../support/dist.js';
import { NEEDS_LINUX } from '../../../support/requirements.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-claim-'));
});

afterEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

/**
 * Returns the claim of a process's main thread.
 * @param started If it is empty, the pid alone decides.
 */
function claimOf(pid: number, nonce: string, content = '', started = ''): string {
  const name = `claim-${pid}-${pid}-${started}-${nonce}`;
  writeFileSync(join(folder, name), content);
  return name;
}

const first = '0'.repeat(24);
const last = 'f'.repeat(24);

test('the claims of dead processes, and of another one with the same pid, are removed', async () => {
  claimOf(2 ** 22 + 1, first, 'holds');
  claimOf(process.ppid, first, 'holds', 'anotherboott123');
  const release = await lockDir(folder);
  expect(readdirSync(folder)).toEqual([expect.stringContaining(`claim-${process.pid}-`)]);
  release();
  expect(readdirSync(folder)).toEqual([]);
});

test('a directory is refused while a live process holds it, whatever the order of the nonces', async () => {
  for (const nonce of [first, last]) {
    const name = claimOf(process.ppid, nonce, 'holds');
    await expect(lockDir(folder)).rejects.toMatchObject({
      code: 'NODE_ID_IN_USE',
      message: expect.stringContaining(`locked by process ${process.ppid}; stop that node`) as string,
    });
    expect(readdirSync(folder)).toEqual([name]);
    rmSync(join(folder, name));
  }
});

test('of two simultaneous claims, the first by nonce gets the directory once the other is withdrawn', async () => {
  claimOf(process.ppid, first);
  await expect(lockDir(folder)).rejects.toMatchObject({ code: 'NODE_ID_IN_USE' });
  rmSync(join(folder, readdirSync(folder)[0] ?? ''));

  const other = claimOf(process.ppid, last);
  const claim = lockDir(folder);
  await new Promise(setImmediate); // it checks once before it waits
  const own = readdirSync(folder).find((name) => name !== other) ?? '';
  expect(readFileSync(join(folder, own), 'utf8')).not.toBe('holds');
  rmSync(join(folder, other));
  (await claim)();
});

test("no file in a locked directory is opened, since that alone may corrupt its owner's writes", async () => {
  claimOf(process.ppid, first, 'holds');
  mkdirSync(join(folder, 'log'));
  writeFileSync(join(folder, 'log', 'data.mdb'), 'not a database');
  const opening = openRaftLog({ folder, maxTailBytes: 0, journalBytes: 4_096 });
  await expect(opening).rejects.toMatchObject({ code: 'NODE_ID_IN_USE' });
  expect(readdirSync(join(folder, 'log'))).toEqual(['data.mdb']);
});

test('a claim that cannot be released is a typed error on close, and does not lock this thread out', async () => {
  const options = { folder, maxTailBytes: 0, journalBytes: 4_096 };
  const { close } = await openRaftLog(options);
  const claim = join(folder, readdirSync(folder).find((name) => name.startsWith('claim-')) ?? '');
  rmSync(claim);
  mkdirSync(claim); // a directory cannot be unlinked
  await expect(close()).rejects.toMatchObject({
    name: 'DcacheError',
    message: expect.stringContaining(`data directory ${folder}: closing failed`) as string,
  });
  rmSync(claim, { recursive: true });
  await (await openRaftLog(options)).close();
});

test('two claims of one process are distinguished', async () => {
  const release = await lockDir(folder);
  await expect(lockDir(folder)).rejects.toMatchObject({
    message: expect.stringContaining('already open in this process') as string,
  });
  release();
  (await lockDir(folder))();
});

// Other systems have no thread IDs that another process can look up.
test('a directory held by another thread of this process is refused until that thread exits', NEEDS_LINUX, async () => {
  requireBuild();
  const module = new URL('../../../../dist/platform/disk/lmdb/folder-lock.js', import.meta.url).href;
  const source = `import('${module}').then(({ lockDir }) => lockDir(${JSON.stringify(folder)}))
      .then(() => require('node:worker_threads').parentPort.on('message', () => {}).postMessage('holds'))`;
  const other = new Worker(source, { eval: true });
  expect(await once(other, 'message')).toEqual(['holds']);
  await expect(lockDir(folder)).rejects.toMatchObject({
    message: expect.stringContaining('already open in this process') as string,
  });
  await other.terminate();
  (await lockDir(folder))();
  expect(readdirSync(folder)).toEqual([]);
});
