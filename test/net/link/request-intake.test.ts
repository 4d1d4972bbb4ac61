import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { RequestIntake } from '../../../src/net/link/request-intake.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

function onFullNode() {
  const scheduler = new VirtualScheduler();
  const node = { inFlight: Number(LIMITS.maxRequestsInFlight) };
  const started: [id: number, waitedMs: number][] = [];
  const intake = new RequestIntake({ scheduler, ofNode: () => node.inFlight, ofClient: () => started.length });
  const send = (id: number, bytes = 1): void => {
    if (intake.tryAdmit()) started.push([id, 0]);
    else intake.add(bytes, (waitedMs) => started.push([id, waitedMs]));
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
  for (let id = 0; id < 10; id++) send(id, LIMITS.maxClientBacklogBytes / 2);
  expect(started).toHaveLength(8);
});
