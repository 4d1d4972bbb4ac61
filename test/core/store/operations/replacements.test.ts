/** Tests that the growth of an overwrite follows from the stored sizes of both values. */
import { describe, expect, test } from 'vitest';
import { FORMAT_RULES, formatRulesOf } from '../../../../src/core/store/formats.js';
import { ALWAYS, type KeyRequest, type KeyWrite, NO_EXPIRY } from '../../../../src/protocol/requests.js';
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

describe('a full store in raft mode', () => {
  const AT_VERSION_13 = formatRulesOf(FORMAT_RULES.indexOf('comparesStored'));
  const paths = {
    alone: (store: CompressedStore, value: Uint8Array) => store.set('k', value),
    'in a transaction': (store: CompressedStore, value: Uint8Array) =>
      store.apply(store.writes.of(together({ type: 'delete', key, condition: ALWAYS }, setOf(value)))),
    'in pieces': (store: CompressedStore, value: Uint8Array) => {
      const upload = { upload: 1, totalBytes: value.length };
      for (let at = 0; at < value.length; at += 65_536) {
        const piece = value.subarray(at, at + 65_536);
        const packed = store.writes.packed(key, piece);
        store.apply({
          type: 'piece',
          ...upload,
          key,
          at,
          bytes: packed ?? piece,
          ...(packed && { isCompressed: true }),
        });
      }
      return store.apply({ type: 'finish', ...upload, write: setOf(new Uint8Array()) });
    },
  };

  function accepts(path: keyof typeof paths, value: Uint8Array, isNewest = true): boolean {
    const store = storeWith('blocks', false);
    store.limit({ maxBytes: 16 * 1024 ** 2, policy: 'noeviction' });
    for (const { segmentStore } of isNewest ? [] : [store.leader, store.follower])
      for (const rule of FORMAT_RULES) segmentStore.limiter.formats[rule] = AT_VERSION_13[rule] === true;
    let count = 0;
    for (const length of [15_000, 100]) {
      const filler = noise(1, length);
      while (store.apply(setOf(filler, bytes(`f${count++}`)))?.type !== 'rejected');
    }
    const reply = paths[path](store, value);
    expect(store.follower.stateHash()).toBe(store.leader.stateHash());
    return reply?.type !== 'rejected';
  }

  const slightlyLarger = textOf(400_000);
  slightlyLarger.set(noise(1, 2_000));

  test.each(Object.keys(paths) as (keyof typeof paths)[])('accepts text over text %s, but not noise', (path) => {
    expect([slightlyLarger, noise(1, 400_000)].map((value) => accepts(path, value))).toEqual([true, false]);
  });

  test.each(Object.keys(paths) as (keyof typeof paths)[])(
    'refuses it %s when it replays a log of version 13',
    (path) => {
      expect(accepts(path, slightlyLarger, false)).toBe(false);
    },
  );
});
