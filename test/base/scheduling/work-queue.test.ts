import { expect, test } from 'vitest';
import { clientWork } from '../../../src/base/scheduling/scheduler.js';
import { BUDGET_MS, WorkSequence } from '../../../src/base/scheduling/work-queue.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

function setUp() {
  const scheduler = new VirtualScheduler();
  const steps: { client: string; iteration: number }[] = [];
  const send = (client: string, command: string, count: number, costMs: number): void =>
    new WorkSequence(scheduler.work, command).add(() => {
      steps.push({ client, iteration: scheduler.iterations });
      scheduler.hold(costMs);
      return --count > 0;
    });
  return { scheduler, steps, send, order: () => steps.map(({ client }) => client).join('') };
}

test('all clients together get one budget per iteration', async () => {
  const { scheduler, steps, send } = setUp();
  for (let i = 0; i < 20; i++) send('a', `command ${i % 3}`, BUDGET_MS, 1);
  expect(steps).toHaveLength(BUDGET_MS);
  await scheduler.settle();
  expect(steps.map(({ iteration }) => iteration)).toEqual(
    Array.from({ length: 20 * BUDGET_MS }, (_, i) => Math.floor(i / BUDGET_MS)),
  );
});

test('the clients of one command take turns', async () => {
  const { scheduler, send, order } = setUp();
  for (const client of 'abc') send(client, 'eval', 3, 20);
  await scheduler.settle();
  expect(order()).toBe('aabcabcbc');
});

test('cheap commands wait for one step of 500 expensive ones', async () => {
  const { scheduler, send, order } = setUp();
  for (let i = 0; i < 500; i++) send('e', 'eval', 1, 20);
  send('g', 'get', 10, 0.1);
  await scheduler.settle();
  expect(order()).toMatch(/^eeg{10}e{498}$/);
});

test('the output of a cheap turn is flushed before the next slow step', async () => {
  const { scheduler, send, order } = setUp();
  let orderAtFlush = '';
  send('e', 'eval', 5, 20);
  scheduler.work.enqueue('set', () => scheduler.whenBatched(() => (orderAtFlush = order())));
  await scheduler.settle();
  expect(orderAtFlush).toBe('ee');
});

test('a backlog counts as saturation, and its time is attributed to commands', async () => {
  const { scheduler, send } = setUp();
  send('a', 'get', 2, 1);
  await scheduler.advance(100);
  expect(scheduler.work.saturatedMs).toBe(0);
  send('a', 'eval', 11, 20);
  await scheduler.advance(1_000);
  expect(scheduler.work.saturatedMs).toBe(180);
  expect([...scheduler.work.commandMs]).toEqual([['eval', 200]]);
});

test('a task that yields lets pending I/O run, even within the budget', async () => {
  const { scheduler } = setUp();
  const order: string[] = [];
  scheduler.work.enqueue('eval', () => {
    scheduler.nextIteration(() => order.push('I/O'));
    scheduler.work.nextIteration('eval', () => order.push('rest'));
  });
  await scheduler.settle();
  expect(order).toEqual(['I/O', 'rest']);
});

test('a turn on the event loop includes its promise reactions', async () => {
  const order: string[] = [];
  const run = async (client: string): Promise<void> => {
    await new Promise<void>((resolve) => clientWork.enqueue('eval', resolve));
    for (let i = 0; i < 9; i++) order.push(await Promise.resolve(client));
  };
  await Promise.all([run('a'), run('b')]);
  expect(order.join('')).toMatch(/^a{9}b{9}$/);
});
