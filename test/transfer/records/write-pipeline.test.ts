import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { RecordBatch } from '../../../src/transfer/records/record.js';
import { writePipelined } from '../../../src/transfer/records/write-pipeline.js';

/** Runs batches such as "a1 b1", whose words are a key and its value. A batch that ends with ! is borrowed. */
function start(...texts: string[]) {
  const state = { read: 0, written: [] as string[], positions: [] as number[] };
  const ends: ((error?: Error) => void)[] = [];
  async function* batches(): AsyncGenerator<RecordBatch> {
    for (const text of texts) {
      const words = text.replace('!', '').split(' ');
      const records = words.map((word) => ({ key: Buffer.from(word[0]!), value: Buffer.from(word), ttlMs: undefined }));
      yield await Promise.resolve({ records, position: ++state.read, isBorrowed: text.endsWith('!') });
    }
  }
  const outcome = writePipelined(batches(), {
    prepare: () => undefined,
    write: (records) => {
      state.written.push(records.map(({ value }) => value).join(' '));
      return new Promise((resolve, reject) => ends.push((error) => (error ? reject(error) : resolve())));
    },
    onWritten: (position) => state.positions.push(position),
  }).catch((error: unknown) => error);
  const end = (batch: number, error?: Error): Promise<void> => {
    ends[batch]!(error);
    return nextIteration();
  };
  return { state, outcome, end };
}

test('two batches are written while a third is read, and positions are reported in order', async () => {
  const { state, end } = start('a1', 'b1', 'c1', 'd1', 'e1');
  await nextIteration();
  await end(1);
  expect(state).toEqual({ read: 3, written: ['a1', 'b1'], positions: [] });
  await end(0);
  expect(state).toEqual({ read: 5, written: ['a1', 'b1', 'c1', 'd1'], positions: [1, 2] });
});

test('the last record of a key wins, and waits for the earlier write of that key', async () => {
  const { state, end } = start('a1 b1 a2', 'c1 b2');
  await nextIteration();
  expect(state.written).toEqual(['a2 b1']);
  await end(0);
  expect(state.written).toEqual(['a2 b1', 'c1 b2']);
});

test('the source is not read while a borrowed batch is being written', async () => {
  const { state, end } = start('a1!', 'b1');
  await nextIteration();
  expect(state.read).toBe(1);
  await end(0);
  expect(state.read).toBe(2);
});

test('no batch starts after a failure, even of the newer batch', async () => {
  const { state, end, outcome } = start('a1', 'b1', 'c1');
  const error = new Error('failed');
  await nextIteration();
  await end(1, error);
  await end(0);
  expect(await outcome).toBe(error);
  expect(state.written).toEqual(['a1', 'b1']);
});

test('the failures of both batches are reported', async () => {
  const { end, outcome } = start('a1', 'b1');
  const errors = [new Error('first'), new Error('second')];
  await nextIteration();
  for (const [batch, error] of errors.entries()) await end(batch, error);
  expect(await outcome).toMatchObject({ errors });
});
