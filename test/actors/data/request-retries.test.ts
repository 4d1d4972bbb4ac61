import { expect, test } from 'vitest';
import type { PendingRequest } from '../../../src/actors/data/pending-request.js';
import { SHORTAGE_RETRY_MS } from '../../../src/actors/data/request-retries.js';
import { DcacheError } from '../../../src/base/errors.js';
import { type KvReply, rejected } from '../../../src/protocol/replies.js';
import { DirectRouter } from '../../support/direct-router.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const REPLY: KvReply = { type: 'count', keys: 0 };
const BUSY = new DcacheError('OVERLOADED', 'the node is busy');

function routerWith(execute: (pending: PendingRequest, elapsedMs: number) => void) {
  const scheduler = new VirtualScheduler();
  const startMs = scheduler.nowMs();
  const router = new DirectRouter(scheduler, (pending) => execute(pending, scheduler.nowMs() - startMs));
  const seen: string[] = [];
  const ask = ({ hasDeadline = false, forwarded = false } = {}): void =>
    router.ask({ type: 'count' }, 5_000, forwarded, {
      hasDeadline,
      onReply: ({ type }) => void seen.push(type),
      onFailure: ({ code }) => void seen.push(code),
    });
  return { scheduler, router, seen, ask };
}

test.each([
  [1_500, 'NOT_ENOUGH_NODES', SHORTAGE_RETRY_MS / 2, 'count'],
  [1_500, 'NOT_ENOUGH_NODES', SHORTAGE_RETRY_MS * 2, 'NOT_ENOUGH_NODES'],
  [4_990, 'NO_LEADER', 3_000, 'count'],
  [4_990, 'NO_LEADER', 6_000, 'NO_LEADER'],
  [4_990, 'DEADLINE_EXCEEDED', 0, 'count'],
] as const)(
  'a request that has waited for %i ms, and then meets %s for %i ms, gets %s',
  async (waitedMs, cause, failingMs, expected) => {
    const failure = new DcacheError(cause, 'no node answers');
    const { scheduler, seen, ask } = routerWith((pending, elapsedMs) => {
      if (elapsedMs === 0) scheduler.after(waitedMs, () => pending.failed(failure));
      else if (elapsedMs < waitedMs + failingMs) pending.failed(failure);
      else pending.done(REPLY);
    });
    ask();
    await scheduler.advance(15_000);
    expect(seen).toEqual([expected]);
  },
);

test.each<[string, (pending: PendingRequest) => void, number[]]>([
  ['is returned by another node', (pending) => pending.onFailure(BUSY), [0, 2, 6, 14, 30, 50, 70]],
  ['fails', (pending) => pending.failed(BUSY), [0, 2, 6, 14, 30, 62]],
  ['is rejected', (pending) => pending.done(rejected('OVERLOADED', 'the store is busy')), [0, 2, 6, 14, 30, 62]],
])('each request that %s has its own backoff, and keeps its serial', async (_, refuse, timesMs) => {
  const attempts: Record<number, number[]> = {};
  const { scheduler, ask } = routerWith((pending, elapsedMs) => {
    (attempts[pending.serial] ??= []).push(elapsedMs);
    refuse(pending);
  });
  ask();
  ask();
  await scheduler.advance(80);
  expect(attempts).toEqual({ 1: timesMs, 2: timesMs });
});

test.each([
  [1_000, 'count'],
  [6_000, 'NO_LEADER'],
])('a request to a node that is out of service for %i ms gets %s', async (ms, expected) => {
  const { scheduler, router, seen, ask } = routerWith((pending) => pending.done(REPLY));
  await scheduler.advance(60_000);
  router.outOfService = 'the disk hangs';
  scheduler.after(ms, () => (router.outOfService = undefined));
  ask();
  await scheduler.advance(10_000);
  expect(seen).toEqual([expected]);
});

test.each([{ hasDeadline: true }, { forwarded: true }])(
  'the sender of a request with %o retries by itself',
  (terms) => {
    const { seen, ask } = routerWith((pending) => pending.failed(BUSY));
    ask(terms);
    expect(seen).toEqual(['OVERLOADED']);
  },
);

test('a request with a position in the log is not retried', () => {
  const { seen, ask } = routerWith((pending) => {
    pending.onPlaced();
    pending.failed(BUSY);
  });
  ask();
  expect(seen).toEqual(['OVERLOADED']);
});

test('a router that stops fails the requests that wait for a retry', () => {
  const { router, seen, ask } = routerWith((pending) => pending.failed(BUSY));
  ask();
  router.stop();
  expect(seen).toEqual(['SHUTTING_DOWN']);
});
