import { expect, test } from 'vitest';
import { type RpcCall, RpcChannel } from '../../../src/net/link/rpc-channel.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

function open(reusesIds: boolean) {
  const scheduler = new VirtualScheduler();
  const timedOut: RpcCall[] = [];
  const onTimeout = (call: RpcCall): void => {
    channel.finish(call);
    timedOut.push(call);
  };
  const channel = new RpcChannel({ scheduler, sweepMs: 10, reusesIds, onTimeout });
  const add = (deadlineMs = Infinity): RpcCall => {
    const call = { id: 0, sequence: 0, deadlineMs };
    channel.add(call);
    return call;
  };
  return { scheduler, timedOut, channel, add };
}

test.each([true, false])('overdue calls time out in submission order (ids reused: %s)', async (reusesIds) => {
  const { scheduler, timedOut, channel, add } = open(reusesIds);
  const [answered, first, endless] = [add(100), add(100), add()];
  channel.finish(answered);
  const second = add(100);
  expect(second.id === answered.id).toBe(reusesIds);
  expect(channel.finish(answered)).toBe(false);
  await scheduler.advance(99);
  expect(timedOut).toEqual([]);
  await scheduler.advance(1);
  expect(timedOut).toEqual([first, second]);
  expect(channel.close()).toEqual([endless]);
  expect(channel.pending).toBe(0);
});

test('the id of an abandoned call is reused only after its late reply', () => {
  const { channel, add } = open(true);
  channel.abandon(add());
  expect(add().id).toBe(2);
  expect([channel.onLateReply(1), channel.onLateReply(1)]).toEqual([true, false]);
  expect(add().id).toBe(1);
});

test('a reply that arrived while the thread was busy is read before its call times out', async () => {
  const { scheduler, timedOut, channel, add } = open(true);
  const [answered, unanswered] = [add(100), add(100)];
  const pending: (() => void)[] = [];
  scheduler.nextIteration = (task) => void pending.push(task);
  scheduler.hold(1_000);
  await scheduler.advance(0);
  channel.finish(answered);
  for (const task of pending) task();
  expect(timedOut).toEqual([unanswered]);
});
