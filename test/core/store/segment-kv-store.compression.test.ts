/**
 * Tests compressed values in the Raft mode log, from leaders that knew other dictionaries than those open at that log
 * position.
 */
import { beforeEach, expect, test } from 'vitest';
import { dictionaryOf } from '../../../src/core/compression/value-compressor.js';
import type { KeyWrite } from '../../../src/protocol/requests.js';
import { newestStore } from '../../support/newest-formats.js';
import { bytes } from './store-fixture.js';
import { newCompressor } from '../../support/compression.js';

const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":"';
const KEY = bytes('k');
const VALUE = bytes(`${COMMON}7"}`);
const DICTIONARIES = [1, 2].map((number) => ({ number, bytes: bytes(`${number}${COMMON}`), isZstandard: true }));

let compressor = newCompressor();
let store = newestStore();

beforeEach(() => {
  compressor = newCompressor();
  store = newestStore({ compressor });
});

function compressedSet(dictionary: number): Extract<KeyWrite, { type: 'set' }> {
  const leader = newCompressor();
  leader.take(DICTIONARIES, dictionary);
  const value = leader.compress(VALUE, 500)!;
  expect(dictionaryOf(value, 0)).toBe(dictionary);
  const plain = { lifetime: { type: 'forever' }, condition: { type: 'always' }, returnOld: false } as const;
  return { type: 'set', key: KEY, value, isCompressed: true, ...plain };
}

const FORMS = [
  ['a set', (set: KeyWrite) => set],
  [
    'a set in a transaction',
    (set: KeyWrite): KeyWrite => ({ type: 'transaction', key: KEY, unchanged: [], requests: [set as never] }),
  ],
] as const;

function isStoredCompressed(): boolean {
  const { segmentStore } = store;
  expect(segmentStore.lookUp(KEY, store.timeMs)).toBe('hit');
  expect(segmentStore.entry.value()).toEqual(VALUE);
  segmentStore.lookUp(KEY, store.timeMs);
  return segmentStore.partition.found.isCompressed;
}

test.each(FORMS)('%s that is compressed with the open dictionary is stored compressed', (_name, formOf) => {
  compressor.take(DICTIONARIES, 2);
  store.setDictionaries(2, new Set([1, 2]));
  store.apply(formOf(compressedSet(2)));
  expect(isStoredCompressed()).toBe(true);
});

test.each(FORMS)(
  '%s that is compressed with a closed dictionary is stored uncompressed, since that may be dropped',
  (_name, formOf) => {
    compressor.take(DICTIONARIES, 2);
    store.setDictionaries(2, new Set([1, 2]));
    store.apply(formOf(compressedSet(1)));
    compressor.retainOnly(new Set([2]));
    expect(isStoredCompressed()).toBe(false);
  },
);

test.each(FORMS)(
  '%s that is compressed with a dropped dictionary is refused, whether or not this node still has it',
  (_name, formOf) => {
    compressor.take(DICTIONARIES, 2);
    store.setDictionaries(2, new Set([2]));
    const before = store.stateHash();
    expect(store.apply(formOf(compressedSet(1)))).toMatchObject({ type: 'rejected', code: 'OVERLOADED' });
    compressor.retainOnly(new Set([2]));
    expect(store.apply(formOf(compressedSet(1)))).toMatchObject({ type: 'rejected', code: 'OVERLOADED' });
    expect(store.stateHash()).toBe(before);
  },
);

test('the repack entry of an earlier release applies to the version that it names', () => {
  compressor.take(DICTIONARIES, 2);
  store.setDictionaries(2, new Set([1, 2]));
  store.apply(compressedSet(1));
  const repack = { type: 'repack', key: KEY, value: compressedSet(2).value, isCompressed: true } as const;
  store.apply({ ...repack, version: 2 });
  expect(isStoredCompressed()).toBe(false);
  store.apply({ ...repack, version: 1 });
  expect(isStoredCompressed()).toBe(true);
});
