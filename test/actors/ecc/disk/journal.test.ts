/** Tests when a journal with `always` starts its flushes, in virtual time. */
import { expect, test } from 'vitest';
import { Journal, type JournalDeps } from '../../../../src/actors/ecc/disk/journal.js';
import { DISK_RULES } from '../../../../src/actors/ecc/disk/value-disk.js';
import type { Incarnation } from '../../../../src/base/ids.js';
import { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import { MemoryDisk, ValueFiles } from '../../../support/memory-disk.js';
import { PoisoningBufferPool } from '../../../support/poisoning-buffer-pool.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const DEPS: Omit<JournalDeps, 'disk' | 'scheduler'> = {
  incarnation: 1 as Incarnation,
  m: 1,
  rules: DISK_RULES,
  buffers: new PoisoningBufferPool(),
  reportsLag: () => true,
  onProgress: () => undefined,
  onFlushed: () => undefined,
  onGrown: () => undefined,
  onFailure: () => expect.fail('the disk works'),
};

/**
 * Appends an entry to this many partitions, and another to one of them as soon as that is flushed. Returns how long the
 * second flush waits. The disk takes 3 ms.
 */
async function pauseMs(partitions: number, lateMs: number): Promise<number> {
  let flushMs = 3;
  const scheduler = new VirtualScheduler();
  const disk = new MemoryDisk(new ValueFiles(), (task) => scheduler.after(flushMs, task));
  const logs = Array.from({ length: partitions }, () => new PartitionLog(0, 0));
  const write = (log: PartitionLog): void =>
    log.append([{ index: log.lastIndex + 1, epoch: 1, bytes: Uint8Array.of(1) }]);
  const flushedAtMs: number[] = [];
  const onProgress = (group: number): void => {
    if (group === 0 && flushedAtMs.push(scheduler.nowMs()) === 1) logs.slice(0, 1).forEach(write);
  };
  const journal = new Journal({ ...DEPS, disk, scheduler, onProgress }, 'always', 1);
  logs.forEach((log, group) => journal.attach(group, 0, log));
  journal.open();
  await scheduler.advance(100);
  flushMs += lateMs;
  logs.forEach(write);
  await scheduler.advance(100);
  const [first = NaN, second = NaN] = flushedAtMs;
  return second - first - flushMs;
}

test('flushes follow each other immediately for a single writer, and on a machine that keeps up', async () => {
  expect([await pauseMs(1, 2), await pauseMs(5, 0)]).toEqual([0, 0]);
});

test('with many writers on an overloaded machine, a flush waits a millisecond for more', async () => {
  expect([await pauseMs(5, 1), await pauseMs(5, 20)]).toEqual([1, 1]);
});

test('a trim while no group needs the journal spares the files that are begun during it', async () => {
  const scheduler = new VirtualScheduler();
  const disk = new MemoryDisk(new ValueFiles(), (task) => scheduler.after(1, task));
  const removed: number[] = [];
  disk.removeJournal = (file) =>
    new Promise((resolve) => scheduler.after(1_000, () => resolve(void removed.push(file))));
  const journal = new Journal({ ...DEPS, disk, rules: { ...DISK_RULES, fileBytes: 1 }, scheduler }, 'always', 1);
  const log = new PartitionLog(0, 0);
  const writeFiles = async (): Promise<number> => {
    for (let i = 0; i < 4; i++) {
      log.push({ index: log.lastIndex + 1, epoch: 1, bytes: Uint8Array.of(1) });
      await scheduler.advance(20);
    }
    return journal.file;
  };
  journal.attach(0, 0, log);
  journal.open();
  const needed = await writeFiles();
  journal.trim(Infinity);
  await writeFiles();
  await scheduler.advance(60_000);
  // The file before the needed one is the newest that names the incarnations on disk.
  expect(removed.at(-1)).toBe(needed - 2);
});
