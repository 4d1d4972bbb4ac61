/** When a journal with `always` begins its flushes, on virtual time. */
import { expect, test } from 'vitest';
import { Journal } from '../../../../src/actors/ecc/disk/journal.js';
import { DISK_RULES } from '../../../../src/actors/ecc/disk/value-disk.js';
import type { Incarnation } from '../../../../src/base/ids.js';
import { PartitionLog } from '../../../../src/replication/partition-log.js';
import { MemoryDisk, ValueFiles } from '../../../support/memory-disk.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

/** So many partitions take an entry, and one of them another as soon as that is flushed: how long that one takes. */
async function secondFlushMs(partitions: number, flushMs: number): Promise<number> {
  const scheduler = new VirtualScheduler();
  const disk = new MemoryDisk(new ValueFiles(), (task) => scheduler.after(flushMs, task));
  const logs = Array.from({ length: partitions }, () => new PartitionLog(0, 0));
  const write = (log: PartitionLog): void =>
    log.append([{ index: log.lastIndex + 1, epoch: 1, bytes: Uint8Array.of(1) }]);
  const flushedAtMs: number[] = [];
  const onFlushed = (groups: ReadonlySet<number>): void => {
    if (groups.size > 0 && flushedAtMs.push(scheduler.nowMs()) === 1) logs.slice(0, 1).forEach(write);
  };
  const parts = { life: 1 as Incarnation, m: 1, disk, rules: DISK_RULES, scheduler, onFlushed };
  const journal = new Journal(
    { ...parts, isTold: () => true, onFailure: () => expect.fail('the disk works') },
    'always',
    1,
  );
  logs.forEach((log, group) => journal.attach(group, 0, log));
  journal.open();
  await scheduler.advance(100);
  logs.forEach(write);
  await scheduler.advance(100);
  const [first = NaN, second = NaN] = flushedAtMs;
  return second - first;
}

test('who writes alone waits for the disk and nothing else', async () => {
  expect(await secondFlushMs(1, 3)).toBe(3);
});

test('where many write, a flush waits for more as long as the last has taken, and a few milliseconds at most', async () => {
  expect([await secondFlushMs(5, 3), await secondFlushMs(5, 20)]).toEqual([6, 24]);
});
