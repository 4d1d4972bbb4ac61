import { beforeEach, expect, test } from 'vitest';
import { AppendHistory } from './append-history.js';

let history: AppendHistory;
beforeEach(() => void (history = new AppendHistory('')));

const read = (values: Record<string, string>): void =>
  history.onDone(history.begin(Object.keys(values), []), Object.values(values));

test('accepts a transaction of unknown outcome that appears late and atomically', () => {
  history.begin([], ['x', 'y']);
  read({ x: '', y: '' });
  read({ x: '0', y: '0' });
  expect(history.findAnomaly()).toBeUndefined();
});

test('detects a partially applied transaction, even across separate reads', () => {
  history.begin([], ['x', 'y']);
  read({ x: '0' });
  read({ y: '' });
  expect(history.findAnomaly()).toMatch(/no serial order/);
});

test('finds a stale read', () => {
  history.onDone(history.begin([], ['x']), []);
  read({ x: '' });
  read({ x: '0' });
  expect(history.findAnomaly()).toMatch(/no serial order/);
});

test('finds write skew', () => {
  for (const each of [history.begin(['x'], ['y']), history.begin(['y'], ['x'])]) history.onDone(each, ['']);
  expect(history.findAnomaly()).toMatch(/no serial order/);
});

test('detects a rejected write that was applied', () => {
  history.begin([], ['x']).outcome = 'not-done';
  read({ x: '0' });
  expect(history.findAnomaly()).toMatch(/refused/);
});

test('finds a write that was applied twice', () => {
  history.begin([], ['x']);
  read({ x: '0 0' });
  expect(history.findAnomaly()).toMatch(/twice/);
});
