import { expect, it } from 'vitest';
import { ByteWriter } from '../../src/base/byte-writer.js';
import { PackedStrings } from '../../src/base/packed-strings.js';
import { toEncodedReply } from '../../src/redis/resp/encode-reply.js';

it.each([0, 8])('encodes like an array of its strings, without their first %i bytes', (skipped) => {
  const stored = [0, 1, 13, 48, 49, 127, 128, 20_000, 0].map((length) => Buffer.alloc(skipped + length, `ab${length}`));
  const block = stored.reduce((writer, string) => writer.lengthAndBytes(string), new ByteWriter()).finish();
  const strings = new PackedStrings(skipped);
  strings.add(block, 0, block.length, stored.length);
  strings.add(block, 1 + skipped, 3 + 2 * skipped, 1);
  const expected = [...stored, ...stored.slice(1, 2)].map((string) => string.subarray(skipped));
  expect(strings.toViews().map((view) => Buffer.from(view))).toEqual(expected);
  expect(toEncodedReply({ type: 'packed', strings }, 2)).toEqual(toEncodedReply(expected, 2));
});

it('truncates a string whose length exceeds its block', () => {
  const strings = new PackedStrings();
  strings.add(Uint8Array.of(100, 1, 2), 0, 101, 1);
  expect(strings.toViews()).toEqual([Uint8Array.of(1, 2)]);
});

it.each([0, 8])('encodes small pages alike for every length, without the first %i bytes', (skipped) => {
  for (let length = 0; length < 140; length++) {
    const stored = [length, 0, 5, length].map((each) => Buffer.alloc(skipped + each, `ab${each}`));
    const block = stored.reduce((writer, string) => writer.lengthAndBytes(string), new ByteWriter()).finish();
    const strings = new PackedStrings(skipped);
    strings.add(block, 0, block.length, stored.length);
    const expected = stored.map((string) => string.subarray(skipped));
    expect(toEncodedReply({ type: 'packed', strings }, 2)).toEqual(toEncodedReply(expected, 2));
  }
});
