import { xxh3 as addon } from '@node-rs/xxhash';
import { expect, test } from 'vitest';
import { xxh3 } from '../../../../src/redis/commands/string/xxh3.js';
import { noise } from '../../../support/noise.js';

test('equals the addon at every length up to two blocks, and around the ends of pieces', () => {
  const nearPieces = [16_384, 65_536].flatMap((end) => [-1, 0, 1, 64, 65].map((offset) => end + offset));
  for (const length of [...Array(2_200).keys(), ...nearPieces]) {
    for (const bytes of [Buffer.from(noise(length, length)), Buffer.alloc(length, 0xff)]) {
      const steps = xxh3(length, (start, end) => bytes.subarray(start, end));
      let step = steps.next();
      while (step.done !== true) step = steps.next();
      expect(step.value, `${length} bytes`).toBe(addon.xxh64(bytes));
    }
  }
});
