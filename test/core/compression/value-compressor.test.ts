import { gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { looksCompressible } from '../../../src/core/compression/compressibility.js';
import { UndecodableValue } from '../../../src/core/compression/undecodable-value.js';
import { dictionaryOf, uncompressedLength } from '../../../src/core/compression/value-compressor.js';
import { newCompressor, openDictionary } from '../../support/compression.js';
import { noise } from '../../support/noise.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":"';
const VALUE = bytes(`${COMMON}ann"}`);

let compressor = newCompressor();
beforeEach(() => {
  compressor = newCompressor();
  openDictionary(compressor, 7, COMMON);
});

const decompressed = (stored: Uint8Array): Uint8Array => compressor.decompress(stored, 0, stored.length);

describe('a value', () => {
  test('that resembles the dictionary is compressed, and records the dictionary and its length', () => {
    const stored = compressor.compress(VALUE, 1_000)!;
    expect(stored.length).toBeLessThan(20);
    expect(dictionaryOf(stored, 0)).toBe(7);
    expect(uncompressedLength(stored, 0)).toBe(VALUE.length);
    expect(decompressed(stored)).toEqual(VALUE);
  });

  test('round-trips for any content', () => {
    fc.assert(
      fc.property(fc.array(fc.constantFrom(COMMON, 'x', '0123456789'), { minLength: 1, maxLength: 200 }), (parts) => {
        const value = bytes(parts.join(''));
        const stored = compressor.compress(value, Infinity);
        if (stored !== undefined) expect(decompressed(stored)).toEqual(value);
      }),
    );
  });

  test.each([64, 255, 256, 257, 65_535, 65_536])(
    'of %i bytes round-trips, whatever frame header that needs',
    (length) => {
      const value = bytes(COMMON.repeat(1_000)).slice(0, length);
      expect(decompressed(compressor.compress(value, Infinity)!)).toEqual(value);
    },
  );

  test.each<[string, Uint8Array]>([
    ['is short', bytes(COMMON.slice(0, 63))],
    ['is random', noise(1, 1_000)],
    ['is compressed already', gzipSync(noise(1, 1_000).toString('hex'))],
    ['is a HyperLogLog', bytes(`HYLL${'\0'.repeat(12_300)}`)],
    ['is longer than a block', bytes(COMMON.repeat(1_000))],
  ])('that %s stays uncompressed', (_, value) => {
    expect(compressor.compress(value, Infinity)).toBeUndefined();
  });

  test('stays uncompressed if it would not fit a record, or without a dictionary', () => {
    expect(compressor.compress(VALUE, 5)).toBeUndefined();
    compressor.take([], 0);
    expect(compressor.compress(VALUE, 1_000)).toBeUndefined();
  });

  test('is decoded with its own dictionary after a newer one is added, until its own is dropped', () => {
    const stored = compressor.compress(VALUE, 1_000)!;
    const part = compressor.decompressLater(stored, 0, stored.length);
    openDictionary(compressor, 8, `${COMMON}another`);
    expect(decompressed(stored)).toEqual(VALUE);
    compressor.retainOnly(new Set([8]));
    expect(() => decompressed(stored)).toThrow(UndecodableValue);
    expect([part.length, part.decompress()]).toEqual([VALUE.length, VALUE]);
  });

  test('of an earlier release is read with its LZ4 dictionary, which compresses nothing more', () => {
    compressor.take([{ number: 8, bytes: bytes('the common'), isZstandard: false }], 8);
    expect(decompressed(Uint8Array.of(8, 15, 0x24, ...bytes('xy'), 8, 0, 0x50, ...bytes('12345')))).toEqual(
      bytes('xycommonxy12345'),
    );
    expect([compressor.number, compressor.compress(VALUE, 1_000)]).toEqual([0, undefined]);
  });
});

describe('a corrupt value', () => {
  test('that claims a huge size is refused before anything is allocated', () => {
    const block = compressor.compress(VALUE, 1_000)!.subarray(2);
    expect(() => decompressed(Uint8Array.of(7, 0xff, 0xff, 0xff, 0x7f, ...block))).toThrow(UndecodableValue);
    expect(() => decompressed(Uint8Array.of(7, 0xff, 0xff, 0xff, 0xff, 0xff, 1, ...block))).toThrow(UndecodableValue);
  });

  test('whose block expands beyond the stated length is refused', () => {
    const block = compressor.compress(new Uint8Array(65_536), Infinity)!.subarray(4);
    expect(() => decompressed(Uint8Array.of(7, 100, ...block))).toThrow(UndecodableValue);
  });

  test('that is longer than its stated length is refused', () => {
    const stored = new Uint8Array(200_000);
    stored.set([7, 100]);
    expect(() => decompressed(stored)).toThrow(UndecodableValue);
  });
});

test('the probe tells random bytes from text, hexadecimal and Base64', () => {
  const share = (make: (seed: number) => Uint8Array): number =>
    Array.from({ length: 1_000 }, (_, seed) => make(seed)).filter((value) => looksCompressible(value)).length / 1_000;
  for (const length of [64, 100, 5_000]) expect(share((seed) => noise(seed, length))).toBeLessThan(0.01);
  expect(share((seed) => bytes(noise(seed, 100).toString('hex')))).toBe(1);
  expect(share((seed) => bytes(noise(seed, 100).toString('base64')))).toBeGreaterThan(0.98);
  expect(share((seed) => bytes(`${COMMON}${seed}`))).toBe(1);
});
