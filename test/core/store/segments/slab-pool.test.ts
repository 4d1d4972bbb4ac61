import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { SLAB_BYTES, type Block, SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

const KIB = 1024;

describe('the slab pool', () => {
  it('allocates blocks of shared memory that never overlap, in any order of allocating and freeing', () => {
    fc.assert(
      fc.property(fc.nat(), (seed) => {
        const prng = new Prng(seed);
        const pool = new SlabPool();
        const held = new Map<Block, number>();
        let stamp = 0;
        for (let i = 0; i < 200; i++) {
          if (prng.chance(3, 5)) {
            const block = pool.allocate(4096 << prng.below(7));
            expect(block.bytes.buffer).toBeInstanceOf(SharedArrayBuffer);
            stamp = (stamp % 255) + 1;
            block.bytes.fill(stamp);
            held.set(block, stamp);
          } else {
            const [block] = [...held.keys()].slice(prng.below(held.size + 1));
            if (block === undefined) continue;
            held.delete(block);
            pool.free(block);
          }
        }
        let bytes = 0;
        for (const [block, expected] of held) {
          expect(block.bytes.every((byte) => byte === expected)).toBe(true);
          bytes += block.bytes.length;
        }
        expect(pool.blockBytes).toBe(bytes);
        expect(pool.slabBytes).toBeGreaterThanOrEqual(bytes);
        for (const block of held.keys()) pool.free(block);
        expect([pool.blockBytes, pool.regionBytes]).toEqual([0, 0]);
      }),
      { numRuns: 40 },
    );
  });

  it('keeps a freed block intact while it is pinned', () => {
    const pool = new SlabPool();
    const block = pool.allocate(8 * KIB);
    block.bytes.fill(7);
    pool.pin(block);
    pool.pin(block);
    pool.free(block);
    expect(pool.lingeringBytes).toBe(8 * KIB);
    for (let i = 0; i < 100; i++) pool.allocate(4 * KIB).bytes.fill(1);
    expect(block.bytes.every((byte) => byte === 7)).toBe(true);
    pool.unpin(block);
    expect(pool.lingeringBytes).toBe(8 * KIB);
    pool.unpin(block);
    expect(pool.lingeringBytes).toBe(0);
    expect(pool.blockBytes).toBe(400 * KIB);
  });

  it('refuses to free a block twice, to pin a freed one and to unpin one that is not pinned', () => {
    const pool = new SlabPool();
    const block = pool.allocate(4 * KIB);
    expect(() => pool.unpin(block)).toThrow('only a pinned block is unpinned');
    pool.free(block);
    expect(() => pool.free(block)).toThrow('a block is freed once');
    expect(() => pool.pin(block)).toThrow('only a block in use is pinned');
  });

  it.each([0, 1024, 6000, 512 * KIB])('refuses a block of %i bytes', (size) => {
    expect(() => new SlabPool().allocate(size)).toThrow('a block size');
  });

  it.each([4, 16, 64])('has little overhead at low usage, with blocks of %i KiB', (sizeKib) => {
    const pool = new SlabPool();
    const blocks: Block[] = [];
    let maxTotalIdle = 0;
    while (pool.blockBytes < 4096 * KIB) {
      blocks.push(pool.allocate(sizeKib * KIB));
      const idle = pool.slabBytes - pool.blockBytes;
      maxTotalIdle = Math.max(maxTotalIdle, idle <= 16 * KIB ? 0 : idle / pool.blockBytes);
    }
    expect(maxTotalIdle).toBe(0);
    for (const block of blocks) pool.free(block);
    expect(pool.regionBytes).toBe(0);
  });

  it('reuses freed blocks before it allocates more from the system, for any mix of sizes', () => {
    const prng = new Prng(7);
    const pool = new SlabPool();
    const held: Block[] = [];
    let maximum = 0;
    for (let i = 0; i < 20_000; i++) {
      // Mostly large blocks, as in a large store, up to 40 MiB at a time; the mixture changes over time.
      const isLarge = prng.below(20_000) > i / 4;
      held.push(pool.allocate(isLarge ? 256 * KIB : 4096 << prng.below(6)));
      maximum = Math.max(maximum, pool.regionBytes);
      while (pool.blockBytes > 40 * 1024 * KIB) {
        const [block] = held.splice(prng.below(held.length), 1);
        if (block !== undefined) pool.free(block);
      }
    }
    expect(pool.slabBytes).toBeLessThan(maximum * 1.05);
    expect(maximum).toBeLessThan(40 * 1024 * KIB * 1.2);
  });

  it('frees blocks of every size and reuses their memory', () => {
    const pool = new SlabPool();
    let first = 0;
    const sizes = [4, 8, 16, 32, 64, 128, 256].map((kib) => kib * KIB);
    for (let round = 0; round < 3; round++) {
      const blocks = sizes.flatMap((size) => [pool.allocate(size), pool.allocate(size)]);
      expect(pool.regionBytes).toBeLessThanOrEqual(pool.slabBytes);
      expect(pool.regionBytes).toBeGreaterThanOrEqual(pool.blockBytes);
      for (const block of blocks) pool.free(block);
      expect(pool.regionBytes).toBe(0);
      first ||= pool.slabBytes;
      expect(pool.slabBytes).toBe(first);
    }
  });

  it('releases an unused slab when others have space, except the last one and the small initial ones', () => {
    const pool = new SlabPool();
    const regionsOfSlab = SLAB_BYTES / (256 * KIB);
    const blocks = Array.from({ length: 4 * regionsOfSlab }, () => pool.allocate(256 * KIB));
    expect(pool.slabBytes).toBe(4 * SLAB_BYTES);
    // An empty slab is kept for later allocations while the others are full.
    for (const block of blocks.splice(3 * regionsOfSlab)) pool.free(block);
    expect([pool.slabBytes, pool.regionBytes]).toEqual([4 * SLAB_BYTES, 3 * SLAB_BYTES]);
    for (const block of blocks.splice(regionsOfSlab / 2)) pool.free(block);
    expect(pool.slabBytes).toBeLessThanOrEqual(2 * SLAB_BYTES);
    for (const block of blocks) pool.free(block);
    expect([pool.slabBytes, pool.regionBytes]).toEqual([2 * SLAB_BYTES, 0]);
  });
});
