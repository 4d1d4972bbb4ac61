import { expect, test } from 'vitest';
import { CompressedWrites } from '../../../src/actors/compression/compressed-writes.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import { ALWAYS, NO_EXPIRY, type KeyWrite } from '../../../src/core/store/requests.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const VALUE = bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"}}');

const packer = new ValueCompressor();
packer.take([{ number: 1, bytes: VALUE }], 1);

function writes(isOn = true): CompressedWrites {
  const rules = { isOn, exceptPrefixes: [bytes('csrf:'), bytes('tokens:')] };
  return new CompressedWrites({ packer, rules, maxBytes: 1_000, metrics: NULL_METRICS });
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
  const packed = { ...set('a'), value: packer.compress(VALUE, 1_000), isPacked: true };
  expect(writes().of(set('a'))).toEqual(packed);
  const get = { type: 'get', key: bytes('a') } as const;
  const transaction: KeyWrite = { type: 'transaction', key: bytes('a'), unchanged: [], requests: [get, set('a')] };
  expect(writes().of(transaction)).toEqual({ ...transaction, requests: [get, packed] });
});

test('values are not compressed for excluded keys or while compression is off', () => {
  for (const key of ['csrf:1', 'tokens:']) expect(writes().of(set(key))).toEqual(set(key));
  expect(writes().of(set('csrf'))).toMatchObject({ isPacked: true });
  expect(writes(false).of(set('a'))).toEqual(set('a'));
});

test('a partial write is not compressed', () => {
  const append: KeyWrite = { type: 'append', key: bytes('a'), value: VALUE };
  expect(writes().of(append)).toBe(append);
});
