import { beforeEach, expect, test } from 'vitest';
import { InputMemory, type Holder } from '../../../src/redis/server/input-memory.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;
let memory: InputMemory;
let told: string[];

function holder(name: string): Holder {
  const self: Holder = {
    readOn: () => void told.push(`${name} reads on`),
    cutOff: () => {
      told.push(`${name} is cut off`);
      memory.release(self);
    },
  };
  return self;
}
const [a, b, c] = [holder('a'), holder('b'), holder('c')];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  memory = new InputMemory(100, scheduler);
  told = [];
});

test('above the limit one connection is read on until its request is whole, then the next', () => {
  expect([memory.hold(a, 60), memory.hold(b, 60), memory.hold(c, 10)]).toEqual([true, true, false]);
  expect(memory.hold(a, 61)).toBe(false);
  expect(memory.hold(b, 90)).toBe(true);
  memory.release(b);
  expect(told).toEqual(['a reads on', 'c reads on']);
});

test('who is read on above the limit is the one that has waited longest', () => {
  memory.hold(a, 100);
  expect(memory.hold(b, 10)).toBe(true);
  expect(memory.hold(a, 120)).toBe(false);
  expect(memory.hold(c, 10)).toBe(false);
  memory.release(b);
  expect(told).toEqual(['a reads on']);
  memory.release(a);
  expect(told).toEqual(['a reads on', 'c reads on']);
});

test('who sends nothing while others wait for its memory is cut off', async () => {
  memory.hold(a, 90);
  memory.hold(b, 20);
  await scheduler.advance(60_000);
  expect(told).toEqual([]);
  expect(memory.hold(c, 20)).toBe(false);
  await scheduler.advance(2_000);
  expect(told).toEqual(['a is cut off', 'c reads on', 'b is cut off']);
});
