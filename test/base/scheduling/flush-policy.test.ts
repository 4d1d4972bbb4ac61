import { beforeEach, expect, test } from 'vitest';
import { FlushPolicy } from '../../../src/base/scheduling/flush-policy.js';

let later: (() => void)[];
let policy: FlushPolicy;
beforeEach(() => {
  later = [];
  policy = new FlushPolicy((task) => later.push(task));
});

/**
 * Traces an event-loop iteration with that many reads: r for a read, s for a send, and a bar for the end of the poll
 * phase.
 */
function iteration(reads: number): string {
  let seen = '';
  const take = (): void => {
    policy.add(() => (seen += 's'));
    seen += 'r';
  };
  for (let i = 0; i < reads; i++) policy.read(take, undefined);
  seen += '|';
  for (const task of later.splice(0)) task();
  return seen;
}

const iterations = (count: number, reads: number): string[] => Array.from({ length: count }, () => iteration(reads));

test('a busy thread sends once per iteration', () => {
  expect(new Set(iterations(50, 2))).toEqual(new Set(['rr|ss']));
});

test('a thread with one request at a time soon sends at the end of the read', () => {
  expect(iterations(5, 1)).toEqual(['r|s', 'r|s', 'r|s', 'rs|', 'rs|']);
  expect(iterations(99, 1).filter((seen) => seen === 'r|s')).toHaveLength(3);
});

test('it resumes batching when busy', () => {
  iterations(5, 1);
  expect(new Set(iterations(50, 4).slice(10))).toEqual(new Set(['rrrr|ssss']));
});

test('a task that keeps adding itself lets the iteration end, and continues in the next', () => {
  iterations(5, 1);
  let runs = 0;
  const again = (): void => {
    runs++;
    policy.add(again);
  };
  policy.read(() => policy.add(again), undefined);
  expect(runs).toBe(4);
  iteration(0);
  expect(runs).toBe(8);
});

test('after a slow flush, reads share one flush again', () => {
  const iterations: (() => void)[] = [];
  const policy = new FlushPolicy((task) => iterations.push(task));
  let flushes = 0;
  const read = (): void => policy.read(() => policy.add(() => flushes++), undefined);
  for (let i = 0; i < 3; i++) {
    read();
    iterations.shift()?.();
  }
  read();
  expect(flushes).toBe(4);
  policy.onSlowFlush();
  read();
  expect([flushes, iterations.length]).toEqual([4, 1]);
});
