/** Tests that the growth of an overwrite follows from the stored sizes of both values. */
import { describe, expect, test } from 'vitest';
import { ALWAYS, type KeyRequest, type KeyWrite, NO_EXPIRY } from '../../../../src/core/store/requests.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { noise } from '../../../support/noise.js';
import { CompressedStore, textOf } from '../compression/compressed-store.js';
import { bytes } from '../store-fixture.js';

const key = bytes('k');
const setOf = (value: Uint8Array, name = key) =>
  ({ type: 'set', key: name, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false }) as const;
const together = (...requests: KeyRequest[]): KeyWrite => ({ type: 'transaction', key, unchanged: [], requests });
const fieldsOf = (count: number): Record<string, Uint8Array> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`f${i}`, noise(i + 1, 1_000)]));

const FORMS: Record<string, (store: CompressedStore) => unknown> = {
  'one record': (store) => store.set('k', noise(1, 5_000)),
  fragments: (store) => store.set('k', noise(1, 400_000)),
  blocks: (store) => store.set('k', textOf(400_000)),
  'an appended string': (store) => [
    store.set('k', noise(1, 100_000)),
    store.apply({ type: 'append', key, value: bytes('x') }),
  ],
  pages: (store) => [
    store.set('k', textOf(200_000)),
    store.apply({ type: 'overwrite', key, offset: 9, value: bytes('x') }),
  ],
  'a spliced document': (store) => [
    store.set('k', textOf(400_000), NO_EXPIRY, 'json'),
    store.apply(together({ type: 'overwrite', key, offset: 9, value: bytes('xyz'), removedBytes: 1 })),
  ],
  'a small hash': (store) => store.setFields('k', fieldsOf(2)),
  'a large hash': (store) => store.setFields('k', fieldsOf(100)),
};

function storeWith(form: string, isImmediate = true): CompressedStore {
  const store = new CompressedStore({ isImmediate });
  store.open();
  FORMS[form]?.(store);
  store.settle();
  return store;
}

describe.each(Object.keys(FORMS))('over %s', (form) => {
  const writesOf = (value: Uint8Array): KeyWrite[] => [
    setOf(value),
    together(setOf(value)),
    together({ type: 'delete', key, condition: ALWAYS }, setOf(value)),
  ];

  test('a set grows the data only if its value takes more than the old one', () => {
    const { segments, liveBytes } = storeWith(form);
    const grows = (length: number): boolean[] =>
      writesOf(noise(2, Math.floor(length))).map((write) => costOfWrite(segments, write, 0).grows);
    expect(grows(0.7 * liveBytes)).toEqual([false, false, false]);
    expect(grows(liveBytes + 1)).toEqual([true, true, true]);
  });
});

test('a compressed value counts with its stored size', () => {
  const { segments, writes } = storeWith('blocks');
  expect(costOfWrite(segments, writes.of(setOf(textOf(400_000))), 0).grows).toBe(false);
  expect(costOfWrite(segments, writes.of(setOf(textOf(500_000))), 0)).toMatchObject({ grows: true, lengthens: true });
});

test('only a set that is certain to apply frees memory for another', () => {
  const { segments } = storeWith('fragments');
  const other = setOf(noise(2, 1_000), bytes('other'));
  const small = setOf(bytes('x'));
  expect(costOfWrite(segments, together(small, other), 0).grows).toBe(false);
  expect(costOfWrite(segments, together({ ...small, condition: { type: 'absent' } }, other), 0).grows).toBe(true);
});

test('a splice frees the blocks that it removes', () => {
  const { segments } = storeWith('a spliced document');
  const splice = (removedBytes: number): KeyWrite =>
    together({ type: 'overwrite', key, offset: 9, value: noise(2, 1_000), removedBytes });
  expect(costOfWrite(segments, splice(300_000), 0).grows).toBe(false);
  expect(costOfWrite(segments, splice(1_000), 0)).toMatchObject({ grows: true, lengthens: false });
  expect(costOfWrite(segments, splice(999), 0)).toMatchObject({ grows: true, lengthens: true });
});
