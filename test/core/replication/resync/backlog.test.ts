import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import type { LogEntry } from '../../../../src/core/replication/messages.js';
import { PartitionLog } from '../../../../src/core/replication/partition-log.js';

const HOLDERS = ['n1', 'n2', 'n3'] as NodeId[];

const STEP = fc.oneof(
  { weight: 6, arbitrary: fc.record({ length: fc.constantFrom(4, 100, 900, 200_000), isNewEpoch: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ absent: fc.subarray(HOLDERS) }) },
  { weight: 1, arbitrary: fc.constant({ givesUp: true }) },
);

test('a backlog has exactly the dropped entries since the oldest absence that it has not given up', () => {
  fc.assert(
    fc.property(fc.array(STEP, { size: 'medium' }), (steps) => {
      const log = new PartitionLog();
      const { backlog } = log;
      const all: LogEntry[] = [];
      /** Infinity marks a holder that has been given up. */
      let since = new Map<NodeId, number>();
      for (const step of steps) {
        if ('absent' in step) {
          backlog.setAbsent(step.absent, { index: log.lastIndex, epoch: log.lastEpoch, timeMs: 0 }, 1);
          since = new Map(step.absent.map((holder) => [holder, since.get(holder) ?? log.lastIndex]));
        } else if ('givesUp' in step) {
          backlog.giveUpOldest();
          const oldest = Math.min(...since.values());
          for (const [holder, index] of since) if (index === oldest) since.set(holder, Infinity);
        } else {
          const index = log.lastIndex + 1;
          all.push({ index, epoch: log.lastEpoch + Number(step.isNewEpoch), bytes: Buffer.alloc(step.length, index) });
          log.push(all[index - 1]!);
          log.dropThrough(index);
        }
      }
      const start = Math.min(...since.values());
      expect(backlog.start?.index ?? Infinity).toBe(start);
      expect(backlog.heldBytes > 0).toBe(start < log.lastIndex);
      for (const { index, epoch, bytes } of all.slice(start)) {
        const kept = backlog.slice(index, Infinity);
        expect([kept[0]?.index, kept[0]?.epoch, Buffer.compare(kept[0]!.bytes, bytes)]).toEqual([index, epoch, 0]);
        expect(kept.at(-1)?.index).toBe(backlog.chunkAfter(index - 1)?.lastIndex);
        expect(backlog.epochAt(index - 1)).toBe(all[index - 2]?.epoch ?? 0);
      }
    }),
  );
});

test('small entries take little more than their bytes', () => {
  const log = new PartitionLog();
  log.backlog.setAbsent(HOLDERS, { index: 0, epoch: 0, timeMs: 0 }, 1);
  const bytes = new Uint8Array(100);
  for (let index = 1; index <= 50_000; index++) log.push({ index, epoch: 1, bytes });
  log.dropThrough(50_000);
  expect(log.backlog.bytesAfter(0)).toBe(50_000 * 102);
  expect(log.heldBytes).toBeLessThan(50_000 * 106);
});
