import { beforeEach, expect, test } from 'vitest';
import { type Claim, type Stage, WorkingMemory } from '../../src/service/working-memory.js';
import { LIMITS } from '../../src/base/limits.js';
import { VirtualScheduler } from '../support/virtual-scheduler.js';
import { WorkingMemorySimulation } from './working-memory-simulation.js';

let scheduler: VirtualScheduler;
let memory: WorkingMemory;
let granted: string[];
let dropped: number;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  memory = new WorkingMemory({ scheduler, limitBytes: 100, clientBufferBytes: 200 });
  granted = [];
  dropped = 0;
});

function claim(name: string, bytes: number, stage: Stage = 'input', owner: object = {}): Claim {
  const opened = memory.open(stage, owner);
  if (memory.grow(opened, bytes, () => granted.push(name))) granted.push(name);
  return opened;
}

test('a request above the budget runs alongside smaller ones, but not another oversized one', async () => {
  const first = claim('first', 500);
  claim('small', 50);
  claim('second', 500);
  expect([granted, memory.usedBytes, memory.waitingCount]).toEqual([['first', 'small'], 550, 1]);
  memory.release(first);
  await scheduler.settle();
  expect(granted).toEqual(['first', 'small', 'second']);
});

test('the stages share the budget, and each admits one request even if it is used up', () => {
  for (const stage of ['input', 'input', 'reply', 'reply'] as const) claim(stage, 50, stage);
  claim('first', 10, 'execution');
  claim('second', 10, 'execution');
  expect(granted.slice(4)).toEqual(['first']);
});

test('small claims do not overtake a large one, and owners are served in turn', async () => {
  const holder = claim('holder', 60);
  const busy = {};
  claim('large', 60);
  for (const name of ['a1', 'a2', 'a3']) claim(name, 1, 'input', busy);
  claim('b', 1);
  expect(granted).toEqual(['holder']);
  memory.release(holder);
  await scheduler.settle();
  expect(granted).toEqual(['holder', 'large', 'a1', 'b', 'a2', 'a3']);
});

test('a charge above the budget delays later claims until it shrinks', async () => {
  const [one, other] = [claim('one', 10, 'reply'), claim('other', 10, 'reply')];
  memory.charge(one, 200);
  memory.charge(other, 200);
  claim('later', 10, 'reply');
  expect(granted).not.toContain('later');
  memory.charge(other, 40);
  await scheduler.settle();
  expect(granted).toContain('later');
});

test('a claim that is released before its callback runs is not notified', async () => {
  const holder = claim('holder', 60);
  const cancelled = claim('cancelled', 60);
  memory.release(holder);
  memory.release(cancelled);
  await scheduler.settle();
  expect([granted, memory.usedBytes]).toEqual([['holder'], 0]);
});

function clientClaims(count: number, bytes: number, transferredBytes = (): number => 0): Claim[] {
  return Array.from({ length: count }, () => {
    const held = claim('client', bytes);
    const onStalled = (): void => {
      dropped++;
      memory.release(held);
    };
    memory.awaitClient(held, { address: 'client', transferredBytes, onStalled });
    return held;
  });
}

test('a claim is parked only while it keeps others waiting, and then grows outside its stage', async () => {
  const holder = clientClaims(1, 60)[0]!;
  claim('unrelated', 60, 'execution');
  claim('waits elsewhere', 60, 'execution');
  await scheduler.advance(10 * LIMITS.stalledClientMs);
  expect(holder.bytes).toBe(60);
  const waiter = claim('waiter', 60);
  await scheduler.advance(1_000);
  expect([granted.at(-1), memory.usedBytes]).toEqual(['waiter', 180]);
  expect([memory.tryGrow(holder, 70), holder.bytes, memory.usedBytes]).toEqual([true, 0, 190]);
  memory.release(waiter);
  memory.release(holder);
  expect([memory.usedBytes, dropped]).toEqual([60, 0]);
});

test('a parked claim holds what has arrived, and returns to its stage if that exceeds the budget', async () => {
  const [first, second] = clientClaims(2, 60) as [Claim, Claim];
  const waiter = claim('waiter', 60);
  await scheduler.advance(1_000);
  for (const upload of [first, second]) {
    upload.heldBytes = 200;
    expect(memory.tryGrow(upload, 800)).toBe(true);
  }
  expect(memory.usedBytes).toBe(460);
  first.heldBytes = second.heldBytes = 201;
  expect([first, second].map((upload) => memory.grow(upload, 800, () => granted.push('resumed')))).toEqual([
    true,
    false,
  ]);
  memory.release(waiter);
  await scheduler.settle();
  expect([granted.at(-1), second.bytes, memory.usedBytes]).toEqual(['resumed', 800, 1_001]);
});

test.each([1, 12])('%i clients on slow links delay another for a moment, and keep their connections', async (count) => {
  clientClaims(count, count === 1 ? 60 : 15, () => scheduler.nowMs() * 2 * LIMITS.minClientBytesPerMs);
  claim('waiter', 60);
  await scheduler.advance(500);
  expect(granted).toContain('waiter');
  await scheduler.advance(10 * LIMITS.stalledClientMs);
  expect(dropped).toBe(0);
});

test('slow clients that cannot all be parked are not dropped, and small requests pass them', async () => {
  clientClaims(5, 150, () => scheduler.nowMs() * 2 * LIMITS.minClientBytesPerMs);
  await scheduler.advance(1_000);
  claim('small', 10);
  await scheduler.advance(50);
  expect(granted).toEqual(['client', 'client', 'client', 'small']);
  await scheduler.advance(10 * LIMITS.stalledClientMs);
  expect(dropped).toBe(0);
});

test('the time in the queue does not make a client slow', async () => {
  const holder = claim('holder', 60);
  const upload = clientClaims(1, 10)[0]!;
  memory.grow(upload, 60, () => granted.push('grown'));
  claim('waiter', 60);
  await scheduler.advance(1_000);
  memory.release(holder);
  await scheduler.advance(100);
  expect([granted.at(-1), upload.parked]).toEqual(['grown', undefined]);
});

test('ten frozen clients delay another for less than a second, and keep their connections', async () => {
  clientClaims(10, 20);
  claim('waiter', 60);
  await scheduler.advance(999);
  expect([granted.at(-1), dropped]).toEqual(['waiter', 0]);
});

test('frozen clients that cannot all be parked share one deadline, and small requests pass meanwhile', async () => {
  clientClaims(50, 20);
  claim('large', 60);
  claim('small', 10);
  await scheduler.advance(1_000);
  expect(granted).toContain('small');
  await scheduler.advance(LIMITS.stalledClientMs - 1_000);
  expect([granted.includes('large'), dropped]).toEqual([false, 0]);
  await scheduler.advance(LIMITS.stalledClientMs / 2);
  expect(granted).toContain('large');
});

test('simulated nodes stay within their budgets and serve every request', async () => {
  const simulations = Array.from({ length: 12 }, (_, seed) => new WorkingMemorySimulation(seed));
  for (const simulation of simulations) await simulation.run();
  for (const event of ['waits', 'restarts', 'dropped'] as const)
    expect(
      simulations.some(({ counts }) => counts[event] > 0),
      event,
    ).toBe(true);
});
