import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { erasureCode, firstPositions, hasPosition } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import { addTerm, isVerified, planRange } from '../../../src/core/recovery/range-code.js';
import { lineSumsOf } from '../../../src/core/store/segments/line-sums.js';

const SHARD_WORDS = 4_096;
const bytesOf = (words: Int32Array): Uint8Array => new Uint8Array(words.buffer);

describe.each([
  [1, 1],
  [2, 1],
  [3, 2],
  [8, 2],
  [6, 3],
  [16, 4],
])('a range of RS(%i,%i)', (k, m) => {
  const code = erasureCode(k, m);
  const codec = new ErasureCodec(code, loopKernel);
  const packetWords = SHARD_WORDS / code.packetsPerShard;

  test('is decoded after any m losses, and fails verification with any flipped bit', () => {
    const prng = new Prng(k);
    for (let round = 0; round < 40; round++) {
      const [wanted, own] = [prng.below(k), k + prng.below(m)];
      const folded = prng.below(2 ** k) | (1 << wanted);
      const shards = Array.from({ length: k + m }, (_, position) =>
        new Int32Array(SHARD_WORDS).map(() => (hasPosition(folded, position) ? prng.below(2 ** 30) * 5 : 0)),
      );
      codec.encode(shards.slice(0, k).map(bytesOf), shards.slice(k).map(bytesOf));
      let available = firstPositions(k + m) & ~(1 << wanted);
      for (let lost = 1; lost < m; lost++) available &= ~(1 << prng.below(k + m));
      const sources = planRange(code, wanted, own, folded, available) ?? [];
      expect(sources.length).toBeLessThanOrEqual(k);

      const packet = prng.below(code.packetsPerShard);
      const column = prng.pick([0, 127, 128, prng.below(packetWords)]);
      const words = Math.min(packetWords - column, prng.pick([1, 128, 129, 256, 1 + prng.below(packetWords)]));
      const decoded = new Int32Array(words);
      let margins = 0;
      for (const { position, masks } of sources) {
        expect(position === own || hasPosition(available, position)).toBe(true);
        const term = { mask: masks[packet] ?? 0, column, words };
        margins ^= addTerm(shards[position] ?? new Int32Array(0), packetWords, term, decoded, 0);
      }
      const segment = shards[wanted] ?? new Int32Array(0);
      const [sums, from] = [lineSumsOf(bytesOf(segment)), packet * packetWords + column];
      expect(decoded).toEqual(segment.slice(from, from + words));
      expect(isVerified(sums, from, words, margins, decoded, 0)).toBe(true);
      const flipped = (at: number): Int32Array => decoded.with(at, (decoded[at] ?? 0) ^ (1 << prng.below(32)));
      for (const at of [0, prng.below(words), words - 1])
        expect(isVerified(sums, from, words, margins, flipped(at), 0)).toBe(false);
    }
  });
});

test('a range has no plan with fewer than k shards', () => {
  expect(planRange(erasureCode(3, 2), 0, 3, 0b111, 0b10000)).toBeUndefined();
});
