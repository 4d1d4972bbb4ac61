import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';

const PRIMES = [0x9e3779b1n, 0x85ebca77n, 0xc2b2ae3dn, 0x27d4eb2fn, 0x165667b1n] as const;
const MASK = 0xffffffffn;
const rotate = (value: bigint, bits: bigint) => ((value << bits) | ((value & MASK) >> (32n - bits))) & MASK;

/** XXH32 of whole words, written down from its specification in BigInt. */
function xxh32(bytes: Uint8Array, seed: bigint): number {
  const [p1, p2, p3, p4, p5]: readonly [bigint, bigint, bigint, bigint, bigint] = PRIMES;
  const word = (at: number) => [3, 2, 1, 0].reduce((sum, i) => (sum << 8n) | BigInt(bytes[at + i] ?? 0), 0n);
  let at = 0;
  let hash = seed + p5;
  if (bytes.length >= 16) {
    const lanes = [seed + p1 + p2, seed + p2, seed, seed + MASK + 1n - p1];
    for (; at + 16 <= bytes.length; at += 16) {
      lanes.forEach((lane, i) => (lanes[i] = (rotate((lane + word(at + 4 * i) * p2) & MASK, 13n) * p1) & MASK));
    }
    hash = [1n, 7n, 12n, 18n].reduce((sum, bits, i) => sum + rotate(lanes[i] ?? 0n, bits), 0n);
  }
  hash = (hash + BigInt(bytes.length)) & MASK;
  for (; at < bytes.length; at += 4) hash = (rotate((hash + word(at) * p3) & MASK, 17n) * p4) & MASK;
  hash = ((hash ^ (hash >> 15n)) * p2) & MASK;
  hash = ((hash ^ (hash >> 13n)) * p3) & MASK;
  return Number(BigInt.asIntN(32, hash ^ (hash >> 16n)));
}

describe('the checksum of segments', () => {
  it('is XXH32 of whole words, with any seed', () => {
    const lengths = fc.nat(50).map((words) => words * 4);
    fc.assert(
      fc.property(lengths, fc.integer({ min: 0, max: 2 ** 31 - 1 }), fc.nat(), (length, seed, start) => {
        const bytes = Uint8Array.from({ length }, (_, i) => (i * 37 + start) & 0xff);
        expect(hashBytes(bytes, length, seed)).toBe(xxh32(bytes, BigInt(seed)));
      }),
    );
  });

  it('of empty input is that of the reference implementation', () => {
    expect(hashBytes(new Uint8Array(0), 0, 0)).toBe(0x02cc5d05);
  });

  it('changes with every single bit', () => {
    const bytes = Uint8Array.from({ length: 76 }, (_, i) => (i * 37) & 0xff);
    const seen = new Set([hashBytes(bytes, bytes.length, 0)]);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const flipped = bytes.slice();
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      seen.add(hashBytes(flipped, bytes.length, 0));
    }
    expect(seen.size).toBe(1 + bytes.length * 8);
  });
});
