import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import { PartitionLog } from '../../../../src/core/replication/partition-log.js';
import { BacklogReplay } from '../../../../src/core/replication/resync/replay.js';
import { TransferPace } from '../../../../src/core/replication/resync/transfer-pace.js';

const LEARNER = 'n2' as NodeId;
const ENTRY = new Uint8Array(1_000);

test.each([0, 50])('a replay takes its missed bytes at the recovery rate, beside %i writes per tick', (writes) => {
  const log = new PartitionLog();
  log.backlog.setAbsent([LEARNER], { index: 0, epoch: 0, timeMs: 0 }, 1);
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) log.push({ index: log.lastIndex + 1, epoch: 1, bytes: ENTRY });
    log.dropThrough(log.lastIndex);
  };
  write(4_000);
  const pace = new TransferPace({ bytesPerSecond: 1_000_000, unsentBytes: () => 0 });
  const replay = new BacklogReplay(log, pace.flowTo(LEARNER), 0);
  let nowMs = 0;
  for (; !replay.isDone && nowMs < 10_000; nowMs += 10) {
    write(writes);
    replay.release(nowMs);
    replay.onMatched(Math.min(replay.releasedIndex, log.lastIndex), nowMs);
  }
  expect(nowMs).toBeGreaterThan(3_500);
  expect(nowMs).toBeLessThan(4_500);
  expect(replay.doneBytes).toBe(replay.totalBytes);
});
