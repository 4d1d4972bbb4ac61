import { expect, test } from 'vitest';
import { CompressedWrites } from '../../../src/actors/compression/compressed-writes.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { keyIn } from '../../../src/protocol/databases.js';
import { ALWAYS, NO_EXPIRY, type KeyWrite } from '../../../src/protocol/requests.js';
import { newCompressor } from '../../support/compression.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const VALUE = bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"}}');

const compressor = newCompressor();
compressor.take([{ number: 1, bytes: VALUE, isZstandard: true }], 1);

function writes(isOn = true): CompressedWrites {
  const rules = { isOn, exceptPrefixes: [bytes('csrf:'), bytes('tokens:')] };
  return new CompressedWrites({ compressor, rules, maxBytes: 1_000, metrics: NULL_METRICS });
}

const set = (key: string): Extract<KeyWrite, { type: 'set' }> => ({
  type: 'set',
  key: bytes(key),
  value: VALUE,
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});

test('sets are compressed, alone and in transactions', () => {
  const compressed = { ...set('a'), value: compressor.compress(VALUE, 1_000), isCompressed: true };
  expect(writes().of(set('a'))).toEqual(compressed);
  const get = { type: 'get', key: bytes('a') } as const;
  const transaction: KeyWrite = { type: 'transaction', key: bytes('a'), unchanged: [], requests: [get, set('a')] };
  expect(writes().of(transaction)).toEqual({ ...transaction, requests: [get, compressed] });
});

test('values are not compressed for excluded keys or while compression is off', () => {
  for (const key of ['csrf:1', 'tokens:']) expect(writes().of(set(key))).toEqual(set(key));
  expect(writes().of(set('csrf'))).toMatchObject({ isCompressed: true });
  expect(writes(false).of(set('a'))).toEqual(set('a'));
});

test('a prefix excludes keys in every database', () => {
  expect(writes().isWantedFor(keyIn(3, bytes('csrf:1')))).toBe(false);
  expect(writes().isWantedFor(keyIn(3, bytes('a')))).toBe(true);
});

test('a partial write is not compressed', () => {
  const append: KeyWrite = { type: 'append', key: bytes('a'), value: VALUE };
  expect(writes().of(append)).toBe(append);
});
