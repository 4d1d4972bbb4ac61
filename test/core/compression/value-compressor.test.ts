import { randomBytes } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { InvariantViolation } from '../../../src/base/assert.js';
import { dictionaryOf, compressedLength, ValueCompressor } from '../../../src/core/compression/value-compressor.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":"';
const VALUE = bytes(`${COMMON}ann"}`);

describe('a value', () => {
  let packer = new ValueCompressor();
  beforeEach(() => {
    packer = new ValueCompressor();
    packer.take([{ number: 7, bytes: bytes(COMMON) }], 7);
  });

  const unpacked = (packed: Uint8Array): Uint8Array => packer.decompress(packed, 0, packed.length);

  test('that resembles the dictionary is compressed, and records the dictionary and its length', () => {
    const packed = packer.compress(VALUE, 1_000);
    expect(packed?.length).toBeLessThan(20);
    expect(dictionaryOf(packed!, 0)).toBe(7);
    expect(compressedLength(packed!, 0)).toBe(VALUE.length);
    expect(unpacked(packed!)).toEqual(VALUE);
  });

  test('round-trips for any content', () => {
    fc.assert(
      fc.property(fc.array(fc.constantFrom(COMMON, 'x', '0123456789'), { minLength: 1, maxLength: 200 }), (parts) => {
        const value = bytes(parts.join(''));
        const packed = packer.compress(value, Infinity);
        if (packed !== undefined) expect(unpacked(packed)).toEqual(value);
      }),
    );
  });

  test.each<[string, Uint8Array]>([
    ['is short', bytes(COMMON.slice(0, 63))],
    ['is random', randomBytes(1_000)],
    ['is compressed already', gzipSync(bytes(COMMON.repeat(50)))],
    ['is longer than others should wait for', bytes(COMMON.repeat(1_000))],
  ])('that %s stays uncompressed', (_, value) => {
    expect(packer.compress(value, Infinity)).toBeUndefined();
  });

  test('stays uncompressed if it would not fit a record, or without a dictionary', () => {
    expect(packer.compress(VALUE, 10)).toBeUndefined();
    packer.take([], 0);
    expect(packer.compress(VALUE, 1_000)).toBeUndefined();
  });

  test('is decoded with its own dictionary after a newer one is added, until its own is dropped', () => {
    const packed = packer.compress(VALUE, 1_000)!;
    packer.take([{ number: 8, bytes: bytes(`${COMMON}another`) }], 8);
    expect(packer.hasClosed).toBe(true);
    expect(unpacked(packed)).toEqual(VALUE);
    packer.retainOnly(new Set([8]));
    expect(packer.hasClosed).toBe(false);
    expect(() => unpacked(packed)).toThrow(InvariantViolation);
  });
});
