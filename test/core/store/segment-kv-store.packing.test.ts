/**
 * Tests compressed values in the Raft mode log, from leaders that knew other dictionaries than those open at that log
 * position.
 */
import { beforeEach, expect, test } from 'vitest';
import { dictionaryOf, ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import type { KeyWrite } from '../../../src/core/store/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { RECORD_PACKED, RECORD_VALUE } from '../../../src/core/store/segments/record.js';
import { bytes } from './store-fixture.js';

const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":"';
const KEY = bytes('k');
const VALUE = bytes(`${COMMON}7"}`);
const DICTIONARIES = [1, 2].map((number) => ({ number, bytes: bytes(`${number}${COMMON}`) }));

let packer = new ValueCompressor();
let store = new SegmentKvStore();

beforeEach(() => {
  packer = new ValueCompressor();
  store = new SegmentKvStore({ packer });
});

function packedSet(dictionary: number): Extract<KeyWrite, { type: 'set' }> {
  const leader = new ValueCompressor();
  leader.take(DICTIONARIES, dictionary);
  const value = leader.compress(VALUE, 500)!;
  expect(dictionaryOf(value, 0)).toBe(dictionary);
  const plain = { lifetime: { type: 'forever' }, condition: { type: 'always' }, returnOld: false } as const;
  return { type: 'set', key: KEY, value, isPacked: true, ...plain };
}

const FORMS = [
  ['a set', (set: KeyWrite) => set],
  [
    'a set in a transaction',
    (set: KeyWrite): KeyWrite => ({ type: 'transaction', key: KEY, unchanged: [], requests: [set as never] }),
  ],
] as const;

function kindOfStored(): number {
  const { segmentStore } = store;
  expect(segmentStore.lookUp(KEY, store.timeMs)).toBe('hit');
  expect(segmentStore.entry.value()).toEqual(VALUE);
  segmentStore.lookUp(KEY, store.timeMs);
  return segmentStore.partition.found.kind;
}

test.each(FORMS)('%s that is compressed with the open dictionary is stored compressed', (_name, formOf) => {
  packer.take(DICTIONARIES, 2);
  store.setDictionaries(2, new Set([1, 2]));
  store.apply(formOf(packedSet(2)));
  expect(kindOfStored()).toBe(RECORD_PACKED);
});

test.each(FORMS)(
  '%s that is compressed with a closed dictionary is stored uncompressed, since that may be dropped',
  (_name, formOf) => {
    packer.take(DICTIONARIES, 2);
    store.setDictionaries(2, new Set([1, 2]));
    store.apply(formOf(packedSet(1)));
    packer.retainOnly(new Set([2]));
    expect(kindOfStored()).toBe(RECORD_VALUE);
  },
);

test.each(FORMS)(
  '%s that is compressed with a dropped dictionary is refused, whether or not this node still has it',
  (_name, formOf) => {
    packer.take(DICTIONARIES, 2);
    store.setDictionaries(2, new Set([2]));
    const before = store.stateHash();
    expect(store.apply(formOf(packedSet(1)))).toMatchObject({ type: 'rejected', code: 'OVERLOADED' });
    packer.retainOnly(new Set([2]));
    expect(store.apply(formOf(packedSet(1)))).toMatchObject({ type: 'rejected', code: 'OVERLOADED' });
    expect(store.stateHash()).toBe(before);
  },
);
