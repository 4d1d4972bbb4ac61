import { beforeEach, expect, test, vi } from 'vitest';
import { PendingRequests, type PendingRequest, keyLocked } from '../../../src/actors/data/pending-request.js';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { awaitReply } from '../../../src/service/ask.js';
import { InternalErrors } from '../../../src/service/containment/internal-errors.js';
import { pendingRequest } from '../../support/callers.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const GET: KvRequest = { type: 'get', key: Uint8Array.of(1) };
const MISS: KvReply = { type: 'get', value: null, version: 0 };
const TOO_LATE = new DcacheError('DEADLINE_EXCEEDED', 'too late');

let scheduler: VirtualScheduler;
let requests: PendingRequests;
let routed: PendingRequest[];
/** The requests that another node has refused. */
let refused: PendingRequest[];
beforeEach(() => {
  scheduler = new VirtualScheduler();
  refused = [];
  requests = new PendingRequests(scheduler, {
    errors: new InternalErrors(),
    deadlineError: () => TOO_LATE,
    onForwardFailed: (pending) => refused.push(pending),
  });
  routed = [];
});

const accept = (request: KvRequest = GET, timeoutMs = 1_000): Promise<KvReply> =>
  awaitReply((caller) => {
    const pending = requests.accept(request, timeoutMs, false, caller);
    if (pending !== undefined) routed.push(pending);
  });

/** Tracks the current outcome of a promise. */
function watch(promise: Promise<unknown>): { outcome: unknown } {
  const watched: { outcome: unknown } = { outcome: 'open' };
  promise.then(
    (value) => (watched.outcome = value),
    (error: unknown) => (watched.outcome = error),
  );
  return watched;
}

test('a request is routed immediately, counted while in flight, and answered', async () => {
  const reply = accept();
  expect([routed.length, requests.count, requests.bytes]).toEqual([1, 1, 1]);
  routed[0]?.done(MISS);
  expect(await reply).toEqual(MISS);
  expect([requests.count, requests.bytes]).toEqual([0, 0]);
});

test('only the first settlement counts', async () => {
  const reply = accept();
  routed[0]?.failed(TOO_LATE);
  routed[0]?.done(MISS);
  await expect(reply).rejects.toBe(TOO_LATE);
  expect(requests.count).toBe(0);
});

test('a renewed request ignores the reply of the node that was asked before', async () => {
  const reply = accept();
  const [before] = routed as [PendingRequest];
  const after = requests.renew(before);
  expect([requests.count, requests.bytes]).toEqual([1, 1]);
  before.onFailure(TOO_LATE);
  before.onReply({ type: 'get', value: null, version: 7 });
  expect([refused, requests.count]).toEqual([[], 1]);
  after.onFailure(TOO_LATE);
  expect(refused).toEqual([after]);
  after.onReply(MISS);
  expect(await reply).toEqual(MISS);
  expect([requests.count, requests.bytes]).toEqual([0, 0]);
});

test('no request stays beyond its deadline', async () => {
  const [short, long] = [watch(accept(GET, 100)), watch(accept(GET, 300))];
  await scheduler.advance(90);
  expect([short.outcome, long.outcome]).toEqual(['open', 'open']);
  await scheduler.advance(40);
  expect([short.outcome, long.outcome]).toEqual([TOO_LATE, 'open']);
  await scheduler.advance(200);
  expect(long.outcome).toBe(TOO_LATE);
});

test('a program ends once its client has abandoned it', async () => {
  const controller = new AbortController();
  const script = { program: Uint8Array.of(0), readsOnly: true, signal: controller.signal };
  const read = watch(accept({ type: 'transaction', key: Uint8Array.of(1), unchanged: [], requests: [], script }));
  await scheduler.advance(100);
  expect(read.outcome).toBe('open');
  controller.abort();
  await scheduler.advance(30);
  expect([read.outcome, requests.count]).toMatchObject([{ code: 'CANCELLED' }, 0]);
});

test('one request more than the limit is refused, and accepted again when one is answered', async () => {
  const replies = Array.from({ length: LIMITS.maxRequestsInFlight }, () => accept());
  await expect(accept()).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
  routed[0]?.done(MISS);
  await replies[0];
  replies.push(accept());
  expect(requests.count).toBe(LIMITS.maxRequestsInFlight);
  requests.failAll(() => TOO_LATE);
  await Promise.allSettled(replies);
});

test('bytes are bounded as well as numbers', async () => {
  const large: KvRequest = { type: 'append', key: Uint8Array.of(1), value: new Uint8Array(LIMITS.maxValueBytes) };
  const fitting = Math.floor(LIMITS.maxRequestBytesInFlight / (LIMITS.maxValueBytes + 1));
  const replies = Array.from({ length: fitting }, () => accept(large));
  await expect(accept(large)).rejects.toMatchObject({ code: 'OVERLOADED' });
  expect(requests.count).toBe(fitting);
  requests.failAll(() => TOO_LATE);
  await Promise.allSettled(replies);
});

test('draining ends when the last request is settled, or immediately if there is none', async () => {
  await requests.drained();
  const replies = [accept(), accept()];
  const drained = watch(requests.drained());
  routed[0]?.done(MISS);
  await scheduler.settle();
  expect(drained.outcome).toBe('open');
  routed[1]?.done(MISS);
  await scheduler.settle();
  expect(drained.outcome).toBeUndefined();
  await Promise.all(replies);
});

test('a request counts as a sole attempt only if it was accepted, and neither returned nor replaced', () => {
  const [answered, returned, replaced] = [1, 2, 3].map(() => pendingRequest({ type: 'count' }));
  returned?.onFailure(keyLocked());
  const unaccepted = replaced?.successor();
  expect([answered, returned, replaced, unaccepted].map((pending) => pending?.wasSoleAttempt)).toEqual([
    true,
    false,
    false,
    false,
  ]);
});

test.each(['accepted', 'applying'] as const)('a bug in a write that is %s is reported by that stage', async (stage) => {
  const reply = accept({ type: 'flush' });
  routed[0]!.enter(stage);
  routed[0]!.interrupt(new PlantedBug());
  await expect(reply).rejects.toMatchObject({ code: stage === 'applying' ? 'INTERNAL' : 'INTERNAL_NOT_APPLIED' });
});

test('a request whose end is interrupted is released, and its caller is told', async () => {
  const reply = accept({ type: 'flush' });
  vi.spyOn(requests, 'onSettled').mockImplementationOnce(() => {
    throw new PlantedBug();
  });
  routed[0]!.done({ type: 'flush', removed: 1 });
  await expect(reply).rejects.toMatchObject({ code: 'INTERNAL' });
  expect([requests.count, requests.bytes, requests.errors.reports.length]).toEqual([0, 0, 1]);
});
