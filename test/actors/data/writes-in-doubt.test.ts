/** Tests how long a Redis client waits for a write whose reply was lost, and what it then gets. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { PendingRequests } from '../../../src/actors/data/pending-request.js';
import { WritesInDoubt } from '../../../src/actors/data/writes-in-doubt.js';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { eventLoopScheduler, type Scheduler } from '../../../src/base/scheduling/scheduler.js';
import { encodeReply, encodeResolution } from '../../../src/protocol/completions.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { InternalErrors } from '../../../src/service/containment/internal-errors.js';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

const key = Buffer.from('key');
const APPLIED = encodeResolution(encodeReply({ type: 'increment', value: 1n, version: 1 }), Infinity);
const OUTAGE = new DcacheError('NOT_ENOUGH_NODES', 'too few nodes are up');
const NO_LEADER = new DcacheError('NO_LEADER', 'no node answers');

type Answer = (nowMs: number) => KvReply | DcacheError;

async function outcomesOf(answer: Answer, isIsolated: boolean): Promise<string[]> {
  const outcomes: string[] = [];
  const note = (what: string): void => void outcomes.push(`${what} after ${Math.floor(Date.now() / 1_000)} s`);
  const scheduler: Scheduler = {
    ...eventLoopScheduler,
    nowMs: () => Date.now(),
    soon: (task) => void setTimeout(task),
    nextIteration: (task) => void setTimeout(task),
  };
  const doubts: WritesInDoubt = new WritesInDoubt({
    firstStream: 0,
    metrics: NULL_METRICS,
    scheduler,
    wallMs: () => Date.now(),
    isDraining: () => false,
    isIsolated: () => isIsolated,
    lacksNodes: () => false,
    keyOf: () => key,
    logOf: () => 0,
    send: () => {
      const outcome = answer(Date.now());
      return outcome instanceof DcacheError ? Promise.reject(outcome) : Promise.resolve(outcome);
    },
    renew: (pending, stage) => requests.renew(pending, stage),
    park: (pending) => pending.done({ type: 'increment', value: 1n, version: 2 }),
    unpark: () => undefined,
  });
  const requests = new PendingRequests(scheduler, {
    doubts,
    errors: new InternalErrors(),
    deadlineError: () => new DcacheError('DEADLINE_EXCEEDED', 'no reply'),
    onForwardFailed: (pending, failure) => pending.failed(failure),
  });
  const write = requests.accept({ type: 'increment', key, delta: 1n }, 5_000, false, {
    onReply: (reply) => note('version' in reply && reply.version === 1 ? 'recorded' : 'retried'),
    onFailure: ({ outcome }) => note(outcome),
    hasDeadline: false,
  })!;
  doubts.tryAdmit(write, 0);
  write.onFailure(new DcacheError('OUTCOME_UNKNOWN', 'the link broke'));
  await vi.advanceTimersByTimeAsync(100_000);
  expect(requests.count).toBe(0);
  return outcomes;
}

test.each<[string, string, Answer]>([
  ['an outage ends', 'recorded after 40 s', (ms) => (ms < 30_000 ? OUTAGE : ms < 40_000 ? NO_LEADER : APPLIED)],
  ['an outage lasts', 'unknown after 60 s', () => OUTAGE],
  ['the node is cut off', 'unknown after 5 s', () => NO_LEADER],
  ['its data is lost', 'unknown after 0 s', () => new DcacheError('DATA_LOSS', 'too many shards are lost')],
  ['it has no record', 'retried after 2 s', (ms) => (ms < 2_000 ? NO_LEADER : encodeResolution(undefined, 9_000))],
  [
    'its record may be gone',
    'unknown after 2 s',
    (ms) => (ms < 2_000 ? NO_LEADER : encodeResolution(undefined, 1_000)),
  ],
])('if %s, a write in doubt is %s', async (_, expected, answer) => {
  expect(await outcomesOf(answer, true)).toEqual([expected]);
});

test('a node that is not cut off waits for a failover that takes long, but not for ever', async () => {
  expect(await outcomesOf((ms) => (ms < 20_000 ? NO_LEADER : APPLIED), false)).toEqual(['recorded after 20 s']);
  vi.setSystemTime(0);
  expect(await outcomesOf(() => NO_LEADER, false)).toEqual(['unknown after 60 s']);
});
