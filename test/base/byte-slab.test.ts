import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ByteSlab } from '../../src/base/bytes.js';

describe('pieces of a slab', () => {
  it('are zeroed, have the requested length, and do not overlap', () => {
    const lengths = fc.oneof(fc.nat(300), fc.nat(3_000));
    fc.assert(
      fc.property(fc.array(lengths, { maxLength: 60 }), (wanted) => {
        const slab = new ByteSlab();
        const pieces = wanted.map((length, i) => {
          const piece = slab.take(length);
          expect(piece).toHaveLength(length);
          expect(piece.every((byte) => byte === 0)).toBe(true);
          return piece.fill(i + 1);
        });
        for (const [i, piece] of pieces.entries()) expect(piece.every((byte) => byte === i + 1)).toBe(true);
      }),
      { numRuns: 25 },
    );
  });

  it('that are large are allocated separately, so that no slab is wasted', () => {
    const slab = new ByteSlab();
    const [first, long, second] = [slab.take(8), slab.take(10_000), slab.take(8)];
    expect(long.buffer.byteLength).toBe(10_000);
    expect(second.buffer).toBe(first.buffer);
  });
});
