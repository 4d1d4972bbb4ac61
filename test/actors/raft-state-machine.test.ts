import { beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import type { LogBatch } from '../../src/core/raft/log-store.js';
import type { PeerMessage } from '../../src/core/raft/messages.js';
import { MemoryRaftLog } from '../core/raft/memory-raft-log.js';
import { entry } from '../core/raft/test-node.js';
import { SingleNodeLeader } from './control/single-node-leader.js';

/** Records what was written, and can simulate a full disk. */
class RecordingLog extends MemoryRaftLog {
  readonly batches: LogBatch[] = [];
  full = false;
  beforeAppend: (batch: LogBatch) => void = () => undefined;

  override append(batch: LogBatch): void {
    this.beforeAppend(batch);
    if (this.full) throw new DcacheError('DISK_FULL', 'no space left');
    this.batches.push(batch);
    super.append(batch);
  }
}

let log: RecordingLog;
let node: SingleNodeLeader;
beforeEach(() => {
  log = new RecordingLog();
  node = new SingleNodeLeader(log);
});

test('the messages of one iteration are written to the log together', async () => {
  await node.lead();
  log.batches.length = 0;
  for (let i = 1; i <= 5; i++) node.raft.propose(Uint8Array.of(9, i));
  await node.scheduler.settle();
  const withEntries = log.batches.filter(({ entries }) => entries.length > 0);
  expect(withEntries.map(({ entries }) => entries.length)).toEqual([5]);
  expect(node.committed.slice(-5).map(({ data }) => data[1])).toEqual([1, 2, 3, 4, 5]);
});

test('a vote is sent only when it is durable', async () => {
  const sentBeforeWriting: PeerMessage[] = [];
  log.beforeAppend = () => sentBeforeWriting.push(...node.sent);
  node.raft.step([{ type: 'vote', to: 1, from: 2, term: 5, lastIndex: 9, lastTerm: 4, transfer: false }]);
  await node.scheduler.settle();
  expect(log.initialState().hardState).toMatchObject({ term: 5, vote: 2 });
  expect(sentBeforeWriting).toEqual([]);
  expect(node.sent).toMatchObject([{ type: 'vote-response', to: 2, term: 5, rejected: false }]);
});

test('the next apply starts after the applied index: no entry is delivered twice', async () => {
  await node.lead();
  node.appliesImmediately = false;
  const before = node.committed.length;
  await node.propose(Uint8Array.of(9, 1));
  await node.propose(Uint8Array.of(9, 2));
  const delivered = node.committed.slice(before).map(({ index }) => index);
  expect(delivered).toEqual([...new Set(delivered)]);
  node.raft.onApplied(node.committed.at(-1)?.index ?? 0);
  await node.scheduler.settle();
  expect(node.committed.slice(before).map(({ data }) => data[1])).toEqual([1, 2]);
});

test('a read is confirmed with the index that it must see', async () => {
  await node.lead();
  node.raft.readIndex(Uint8Array.of(42));
  await node.scheduler.settle();
  expect(node.readStates).toEqual([{ index: log.lastIndex(), context: Uint8Array.of(42) }]);
});

test('a log write failure stops it: nothing is sent, applied or written afterwards', async () => {
  await node.lead();
  const [written, committed] = [log.batches.length, node.committed.length];
  log.full = true;
  await node.propose(Uint8Array.of(9, 1));
  expect(node.failures).toMatchObject([{ code: 'DISK_FULL' }]);
  log.full = false;
  await node.propose(Uint8Array.of(9, 2));
  expect([log.batches.length, node.committed.length]).toEqual([written, committed]);
});

test.each([
  {
    what: 'a log that lacks what it has acknowledged',
    message: { type: 'heartbeat', commit: 9, readCounter: 0 },
    waitForOutput: /acknowledged.*older copy/,
  },
  {
    what: 'a leader that lacks what is committed here',
    message: { type: 'append', prevIndex: 0, prevTerm: 0, entries: [entry(1, 5)], commit: 0 },
    waitForOutput: /continued without committed entries,/,
  },
] as const)('$what fails the node before it votes again', async ({ message, waitForOutput }) => {
  await node.lead();
  const envelope = { to: 1, from: 2, term: 5 };
  node.raft.step([{ ...message, ...envelope }]);
  node.raft.step([{ type: 'vote', ...envelope, term: 6, lastIndex: 9, lastTerm: 5, transfer: false }]);
  await node.scheduler.settle();
  expect(node.failures).toMatchObject([
    { code: 'DATA_CORRUPT', message: expect.stringMatching(waitForOutput) as string },
  ]);
  expect(node.sent.filter(({ type }) => type === 'vote-response')).toEqual([]);
});

test('it performs no actions once stopped', async () => {
  await node.lead();
  const committed = node.committed.length;
  node.raft.stop();
  await node.propose(Uint8Array.of(9, 1));
  expect(node.committed.length).toBe(committed);
});
