import { expect, test } from 'vitest';
import { freeBytesIn } from '../../../src/platform/disk/free-space.js';

test('free blocks are counted in the fragment size, where that is reported', () => {
  expect(freeBytesIn({ bavail: 10, bsize: 1_048_576, frsize: 4_096 })).toBe(40_960);
  expect(freeBytesIn({ bavail: 10, bsize: 4_096 })).toBe(40_960);
});
