import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { BUDGET_MS } from '../../../src/base/scheduling/work-queue.js';
import { REQUEST_BYTES, RequestIntake } from '../../../src/net/link/request-intake.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

function onFullNode() {
  const scheduler = new VirtualScheduler();
  const node = { inFlight: Number(LIMITS.maxRequestsInFlight) };
  const started: [id: number, waitedMs: number][] = [];
  const intake = new RequestIntake({
    scheduler,
    inFlight: { ofNode: () => node.inFlight, ofClient: () => started.length },
  });
  const send = (id: number, bytes = 1): void => {
    intake.add(bytes, (waitedMs) => void started.push([id, waitedMs]));
  };
  return { scheduler, node, started, send };
}

test('a full node starts a few requests of each client, and the others later, in order and with their wait', async () => {
  const { scheduler, node, started, send } = onFullNode();
  for (let id = 0; id < 5; id++) send(id);
  await scheduler.advance(100);
  expect(started).toHaveLength(4);
  node.inFlight = 0;
  send(5);
  await scheduler.advance(100);
  expect(started.slice(4)).toEqual([
    [4, 105],
    [5, 5],
  ]);
});

test('the waiting requests of a client are bounded in bytes', () => {
  const { started, send } = onFullNode();
  for (let id = 0; id < 10; id++) send(id, LIMITS.maxClientUnsentBytes / 2);
  expect(started).toHaveLength(8);
});

test('a link is not read while too many of its requests are waiting or in progress', async () => {
  const scheduler = new VirtualScheduler();
  let isPaused = false;
  const intake = new RequestIntake({
    scheduler,
    link: { setPaused: (is) => void (isPaused = is) },
    maxPendingBytes: 2 * REQUEST_BYTES,
  });
  const started: number[] = [];
  for (const i of [0, 1, 2]) {
    intake.add(0, () => {
      started.push(i);
      scheduler.hold(BUDGET_MS);
      return new Promise((resolve) => scheduler.after(100, resolve));
    });
  }
  expect([started, intake.length === 0, isPaused]).toEqual([[0], false, true]);
  await scheduler.settle();
  expect([started, intake.length === 0, isPaused]).toEqual([[0, 1, 2], true, true]);
  await scheduler.advance(100);
  expect(isPaused).toBe(false);
});

test('a request that is added by another starts after that has returned', async () => {
  const scheduler = new VirtualScheduler();
  const intake = new RequestIntake({ scheduler });
  const events: string[] = [];
  intake.add(0, () => {
    intake.add(0, () => void events.push('closed'));
    events.push('subscribed');
  });
  await scheduler.settle();
  expect(events).toEqual(['subscribed', 'closed']);
});
