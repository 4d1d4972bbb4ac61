import { expect, it } from 'vitest';
import { keyOf } from '../../../src/bench/workload/entries.js';
import { RequestBatch } from './request-batch.js';

it('a batch of gets requests the keys that were set last, each at its index', () => {
  const batch = new RequestBatch({ operation: 'get', valueBytes: 100, replicas: 1 }, 3);
  const expectedRequests = (...keys: readonly number[]): string =>
    keys.map((n) => `*2\r\n$3\r\nGET\r\n$16\r\n${keyOf(n).toString()}\r\n`).join('');
  for (const [i, n] of [9_999, 7, 1_234_567_890].entries()) batch.setKey(i, n);
  expect(batch.bytes.toString()).toBe(expectedRequests(9_999, 7, 1_234_567_890));
  batch.setKey(2, 0);
  expect(batch.bytes.toString()).toBe(expectedRequests(9_999, 7, 0));
});

it('a set carries a value of the given length, followed by a WAIT for its replicas', () => {
  const [withoutWait, waiting] = [0, 2].map((replicas) => {
    const batch = new RequestBatch({ operation: 'set', valueBytes: 5, replicas }, 2);
    batch.setKey(1, 42);
    return batch.bytes.toString('latin1');
  });
  const set = (n: number): string => `\\*3\r\n\\$3\r\nSET\r\n\\$16\r\n${keyOf(n).toString()}\r\n\\$5\r\n[^]{5}\r\n`;
  const wait = '\\*3\r\n\\$4\r\nWAIT\r\n\\$1\r\n2\r\n\\$4\r\n5000\r\n';
  expect(withoutWait).toMatch(new RegExp(`^${set(0)}${set(42)}$`));
  expect(waiting).toMatch(new RegExp(`^${set(0)}${wait}${set(42)}${wait}$`));
});
