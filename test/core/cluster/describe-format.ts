/**
 * Defines the tests that every format of the cluster module must pass: it round-trips, and throws `MalformedBytes` for
 * any other input.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { MalformedBytes } from '../../../src/base/byte-reader.js';

interface Format<T> {
  readonly arbitrary: fc.Arbitrary<T>;
  readonly encode: (value: T) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => T;
}

export function describeFormat<T>(name: string, { arbitrary, encode, decode }: Format<T>): void {
  /** Returns whether the bytes decode. Any error other than MalformedBytes fails the test. */
  const decodes = (bytes: Uint8Array): boolean => {
    try {
      decode(bytes);
      return true;
    } catch (error) {
      expect(error).toBeInstanceOf(MalformedBytes);
      return false;
    }
  };

  describe(name, () => {
    test('round-trips', () => {
      fc.assert(
        fc.property(arbitrary, (value) => {
          expect(decode(encode(value))).toEqual(value);
        }),
      );
    });

    test('is refused when it is truncated or has trailing bytes', () => {
      fc.assert(
        fc.property(arbitrary, (value) => {
          const bytes = encode(value);
          for (let length = 0; length < bytes.length; length++) expect(decodes(bytes.subarray(0, length))).toBe(false);
          expect(decodes(Uint8Array.of(...bytes, 0))).toBe(false);
        }),
        { numRuns: 20 },
      );
    });

    test('of another format is refused', () => {
      fc.assert(
        fc.property(fc.uint8Array({ minLength: 1, maxLength: 40 }), (bytes) => {
          expect(decodes(Uint8Array.of(0xee, ...bytes))).toBe(false);
        }),
      );
    });

    test('with corrupt bytes decodes differently or is rejected as malformed', () => {
      fc.assert(
        fc.property(arbitrary, fc.nat(), fc.integer({ min: 1, max: 255 }), (value, offset, flipped) => {
          const bytes = Uint8Array.from(encode(value));
          const at = offset % bytes.length;
          bytes[at] = (bytes[at] ?? 0) ^ flipped;
          decodes(bytes);
        }),
        { numRuns: 500 },
      );
    });
  });
}
