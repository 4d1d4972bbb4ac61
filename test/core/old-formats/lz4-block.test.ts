import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readLz4Block } from '../../../src/core/old-formats/lz4-block.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const NO_DICTIONARY = new Uint8Array();

function valueOf(block: Uint8Array, length: number, dictionary: Uint8Array): Uint8Array | undefined {
  const value = new Uint8Array(length);
  return readLz4Block(block, 0, block.length, dictionary, value) ? value : undefined;
}

describe('an LZ4 block', () => {
  // The block has 8 literals, 20 bytes from 4 back, and the last 5.
  const BLOCK = Uint8Array.of(0x8f, ...bytes('abcdefgh'), 4, 0, 1, 0x50, ...bytes('12345'));

  test('decodes as the format specifies', () => {
    expect(valueOf(BLOCK, 33, NO_DICTIONARY)).toEqual(bytes(`abcdefgh${'efgh'.repeat(5)}12345`));
  });

  test('has lengths that continue in further bytes', () => {
    const literals = bytes('0123456789'.repeat(30));
    const block = Uint8Array.of(0xff, 255, 30, ...literals, 44, 1, 255, 26, 0x50, ...bytes('12345'));
    expect(valueOf(block, 605, NO_DICTIONARY)).toEqual(bytes(`${'0123456789'.repeat(60)}12345`));
  });

  test('has matches that start in the dictionary and continue in the value', () => {
    const block = Uint8Array.of(0x24, ...bytes('xy'), 8, 0, 0x50, ...bytes('12345'));
    expect(valueOf(block, 15, bytes('the common'))).toEqual(bytes('xycommonxy12345'));
  });

  test('can reference all of the longest dictionary from its first byte', () => {
    const dictionary = new Uint8Array(65_535).fill(1);
    dictionary.set(bytes('what is far away'));
    expect(valueOf(Uint8Array.of(0x0c, 255, 255, 0x10, 33), 17, dictionary)).toEqual(bytes('what is far away!'));
  });

  test('is refused if it has another length, or refers to bytes before the dictionary', () => {
    for (const length of [32, 34]) expect(valueOf(BLOCK, length, NO_DICTIONARY)).toBeUndefined();
    expect(valueOf(Uint8Array.of(0x00, 5, 0, 0x10, 33), 5, bytes('abcd'))).toBeUndefined();
  });

  test('that is truncated is refused', () => {
    fc.assert(
      fc.property(fc.nat(BLOCK.length - 1), (end) => valueOf(BLOCK.slice(0, end), 33, NO_DICTIONARY) === undefined),
    );
  });
});
