import { describe, expect, test } from 'vitest';
import fc from 'fast-check';
import { MalformedBytes } from '../../../src/base/byte-reader.js';
import { maxBlockBytes, PreparedDictionary, readBlock, writeBlock } from '../../../src/core/compression/lz-block.js';

const NO_DICTIONARY = new PreparedDictionary(new Uint8Array());
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function blockOf(value: Uint8Array, dictionary: PreparedDictionary): Uint8Array {
  const target = new Uint8Array(3 + maxBlockBytes(value.length));
  return target.slice(3, writeBlock(value, dictionary, target, 3));
}

function valueOf(block: Uint8Array, length: number, dictionary: PreparedDictionary): Uint8Array {
  const value = new Uint8Array(length);
  readBlock(block, 0, block.length, dictionary, value);
  return value;
}

/** Generates data with repetitions of all lengths and distances. */
const someText = fc
  .array(fc.oneof(fc.string({ maxLength: 30 }), fc.constantFrom('a'.repeat(300), '{"id":1,"name":"', 'abab', '0')), {
    maxLength: 60,
  })
  .map((parts) => bytes(parts.join('')));

describe('a block', () => {
  test('round-trips with the same dictionary', () => {
    fc.assert(
      fc.property(someText, someText, (value, words) => {
        const dictionary = new PreparedDictionary(words);
        expect(valueOf(blockOf(value, dictionary), value.length, dictionary)).toEqual(value);
      }),
      { numRuns: 500 },
    );
  });

  test('decodes as the LZ4 format specifies', () => {
    // This block follows the format description: 8 literals, 20 bytes from 4 back, and the last 5.
    const block = Uint8Array.of(0x8f, ...bytes('abcdefgh'), 4, 0, 1, 0x50, ...bytes('12345'));
    expect(valueOf(block, 33, NO_DICTIONARY)).toEqual(bytes(`abcdefgh${'efgh'.repeat(5)}12345`));
    expect(blockOf(bytes('short'), NO_DICTIONARY)).toEqual(Uint8Array.of(0x50, ...bytes('short')));
  });

  test('is short where the dictionary has most of the value', () => {
    const dictionary = new PreparedDictionary(
      bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/"},"views":'),
    );
    const value = bytes('{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/"},"views":12}');
    expect(blockOf(value, dictionary).length).toBeLessThan(20);
  });

  test('can reference all of the longest dictionary from its first byte', () => {
    const far = bytes('what is far away');
    const dictionary = new PreparedDictionary(Uint8Array.of(...far, ...new Uint8Array(65_535 - far.length).fill(1)));
    const value = bytes('what is far away, and more');
    expect(blockOf(value, dictionary).length).toBeLessThan(value.length);
    expect(valueOf(blockOf(value, dictionary), value.length, dictionary)).toEqual(value);
  });

  test('that is corrupt is refused, or decodes to the stated length', () => {
    const dictionary = new PreparedDictionary(bytes('something that values have in common'));
    const value = bytes('something that values have in common, once and once more: values have in common');
    const block = blockOf(value, dictionary);
    fc.assert(
      fc.property(fc.nat(block.length - 1), fc.nat(255), fc.nat(block.length), (at, byte, end) => {
        const corrupted = block.slice(0, end);
        if (at < end) corrupted[at] = byte;
        try {
          expect(valueOf(corrupted, value.length, dictionary)).toHaveLength(value.length);
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedBytes);
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
