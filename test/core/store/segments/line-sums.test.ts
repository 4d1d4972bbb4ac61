import { expect, test } from 'vitest';
import { lineSumsOf } from '../../../../src/core/store/segments/line-sums.js';

const sumOf = (line: Uint8Array): number => lineSumsOf(line)[0] ?? 0;
const SUMS_OF_BITS = Array.from({ length: 4_096 }, (_, bit) =>
  sumOf(new Uint8Array(512).with(bit >> 3, 1 << (bit & 7))),
);

// Sums are linear, so damage is detected exactly if its own sum is not 0.
test('every flipped bit is detected', () => {
  expect(SUMS_OF_BITS).not.toContain(0);
});

test('two flipped bits cancel out about as rarely as for a random function', () => {
  // Among 4,096 random sums of 16 bits, 125 repeat an earlier one.
  expect(4_096 - new Set(SUMS_OF_BITS).size).toBeLessThan(200);
});

test('equal damage to all bytes of a line is detected', () => {
  for (let byte = 1; byte < 256; byte++) expect(sumOf(new Uint8Array(512).fill(byte))).not.toBe(0);
});

test('the sums are those that images of format 10 hold, at any alignment', () => {
  const bytes = Uint8Array.from({ length: 1_101 }, (_, i) => (i * i) >> 3).subarray(1);
  expect([...lineSumsOf(bytes)]).toEqual([17564, 3147, 32131]);
});
