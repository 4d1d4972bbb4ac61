import { beforeEach, expect, test } from 'vitest';
import { eventLoopScheduler } from '../../src/base/scheduling/scheduler.js';
import { type GetRequest, NO_EXPIRY } from '../../src/protocol/requests.js';
import { Claims } from '../../src/service/claims.js';

const key = Buffer.from('k');
const DURATION_MS = 100;
let nowMs = 0;
let claims: Claims;

beforeEach(() => {
  claims = new Claims({ ...eventLoopScheduler, nowMs: () => nowMs, after: () => () => undefined });
});

/** `isClaimed` stays undefined while the reply is held. */
function ask(id: number, claim: Partial<GetRequest['claim']> = {}, miss = 'first'): { isClaimed?: unknown } {
  const seen: { isClaimed?: unknown } = {};
  const request = { type: 'get', key, claim: { id, durationMs: DURATION_MS, version: 0, ...claim } } as const;
  const caller = claims.callerFor(request, 5_000, {
    onReply: (reply) => (seen.isClaimed = reply.type === 'get' && reply.isClaimed),
    onFailure: (error) => (seen.isClaimed = error),
  });
  caller.onReply({ type: 'get', value: null, version: 0, miss });
  return seen;
}

function answerSet(applied: boolean): void {
  const condition = { type: 'absent', miss: 'first' } as const;
  const set = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition, returnOld: false } as const;
  claims.onAnswered(set, { type: 'set', applied, version: 0, old: null });
}

test('neither the release nor the rejected result of an earlier owner ends a claim', () => {
  ask(1);
  nowMs += DURATION_MS;
  expect(ask(2)).toEqual({ isClaimed: true });
  const waiter = ask(3);
  ask(1, { durationMs: 0 });
  ask(1, { durationMs: 0, isShared: true });
  answerSet(false);
  expect(waiter).toEqual({});
  ask(2, { durationMs: 0 });
  expect(waiter).toEqual({ isClaimed: false });
  expect(ask(3)).toEqual({ isClaimed: true });
});

test('an owner whose reply was lost gets its claim again', () => {
  expect([ask(1), ask(1), ask(2)]).toEqual([{ isClaimed: true }, { isClaimed: true }, {}]);
});

test('a claim for a miss that no longer holds delays nobody', () => {
  ask(1);
  expect([ask(2, {}, 'after a flush'), ask(3, {}, 'after a flush')]).toEqual([{ isClaimed: true }, {}]);
});

test('everyone gets a shared claim, until a value is stored', () => {
  ask(1);
  ask(1, { durationMs: 0, isShared: true });
  ask(1, { durationMs: 0 });
  expect([ask(2, {}, 'second'), ask(3, {}, 'second')]).toEqual([{ isClaimed: true }, { isClaimed: true }]);
  answerSet(true);
  expect([ask(4), ask(5)]).toEqual([{ isClaimed: true }, {}]);
});
