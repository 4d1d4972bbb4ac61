import { expect, test } from 'vitest';
import { applyLogWrite, contentsOf } from '../../../src/core/raft/log-writes.js';
import { WriteBehindLog } from '../../../src/core/raft/write-behind-log.js';
import { MemoryRaftLog } from './memory-raft-log.js';
import { batch, describeRaftLog, entriesOf } from './raft-log-contract.js';

/** The writes reach `disk` one at a time, when the returned functions are called. */
function logOver(disk: MemoryRaftLog): { readonly log: WriteBehindLog; readonly queue: (() => void)[] } {
  const queue: (() => void)[] = [];
  const log = new WriteBehindLog(contentsOf(disk), (write, onDurable) => {
    queue.push(() => {
      applyLogWrite(disk, write);
      onDurable();
    });
  });
  return { log, queue };
}

describeRaftLog('the log that is written behind', () => {
  const disk = new MemoryRaftLog();
  let open: ReturnType<typeof logOver> | undefined;
  return {
    open: () => Promise.resolve((open = logOver(disk)).log),
    close: () => Promise.resolve(open?.queue.splice(0).forEach((write) => write())),
    destroy: () => Promise.resolve(),
  };
});

test('a task waits for the writes before it, and not for those after it', () => {
  const { log, queue } = logOver(new MemoryRaftLog());
  const done: string[] = [];
  expect(log.deferUntilDurable(() => done.push('never'))).toBe(false);
  log.append(batch({ hardState: { term: 1, vote: 0, commit: 0 }, entries: entriesOf(1, 3, 1) }));
  expect(log.deferUntilDurable(() => done.push('first'))).toBe(true);
  log.append(batch({ entries: entriesOf(3, 4, 1) }));
  log.deferUntilDurable(() => done.push('second'));
  expect([log.lastIndex(), done]).toEqual([3, []]);
  queue.shift()?.();
  expect(done).toEqual(['first']);
  queue.shift()?.();
  expect(done).toEqual(['first', 'second']);
});
