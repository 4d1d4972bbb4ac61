/** Tests that a node keeps the order of writes whose IDs a client has issued. */
import { expect, test } from 'vitest';
import { type PendingRequest, pendingOf } from '../../../src/actors/data/pending-request.js';
import { WritesInDoubt } from '../../../src/actors/data/writes-in-doubt.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import { encodeResolution } from '../../../src/protocol/completions.js';
import { waitFor } from '../../support/wait-for.js';

test('a write does not overtake one of its stream that was returned as not applied', async () => {
  const key = Buffer.from('key');
  const outcomes: string[] = [];
  const doubts = new WritesInDoubt({
    firstStream: 0,
    metrics: NULL_METRICS,
    scheduler: eventLoopScheduler,
    wallMs: Date.now,
    isDraining: () => false,
    lacksNodes: () => false,
    keyOf: () => key,
    logOf: () => 0,
    send: () => Promise.resolve(encodeResolution(undefined, Infinity)),
    renew: (pending) => pending,
    park: () => undefined,
    unpark: () => undefined,
  });
  const write = (stream: number, sequence: number): PendingRequest =>
    pendingOf(
      { type: 'increment', key, delta: 1n, writeId: { stream, sequence, acknowledged: 0, action: 'execute' } },
      { onReply: () => void outcomes.push('done'), onFailure: ({ code }) => void outcomes.push(code) },
    );
  const first = write(7, 0);
  expect(doubts.tryAdmit(first, 0)).toBe(true);
  doubts.suspect(first);
  await waitFor('it is returned', () => first.settled);
  expect([doubts.tryAdmit(write(7, 1), 0), doubts.tryAdmit(write(8, 0), 0)]).toEqual([false, true]);
  expect(outcomes).toEqual(['NO_LEADER', 'NO_LEADER']);
});
