/** Tests that the slab pool returns idle regions to the operating system, which is simulated by overwriting them. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { type Block, SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { REGION_BYTES } from '../../../../src/base/limits.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

let releasedBytes = 0;
const newPool = (): SlabPool =>
  new SlabPool({
    onReserved: () => undefined,
    release: (slab, start, end) => {
      releasedBytes += end - start;
      new Uint8Array(slab).fill(0, start, end);
    },
  });
const regions = (pool: SlabPool, count: number): Block[] =>
  Array.from({ length: count }, () => pool.allocate(REGION_BYTES));

test('a region is released once it has been idle from one call to the next, within the budget', () => {
  const pool = newPool();
  for (const block of regions(pool, 10).slice(2)) pool.free(block);
  pool.releaseIdle(Infinity);
  expect(pool.slabBytes).toBe(10 * REGION_BYTES);
  for (const block of regions(pool, 3)) pool.free(block);
  pool.releaseIdle(4 * REGION_BYTES);
  expect(pool.slabBytes).toBe(6 * REGION_BYTES);
  pool.releaseIdle(Infinity);
  expect([pool.slabBytes, pool.regionBytes]).toEqual([2 * REGION_BYTES, 2 * REGION_BYTES]);
});

test('regions that are reused all the time stay resident', () => {
  const pool = newPool();
  for (let round = 0; round < 5; round++) {
    for (const block of regions(pool, 6)) pool.free(block);
    pool.releaseIdle(Infinity);
    expect(pool.slabBytes).toBe(6 * REGION_BYTES);
  }
});

test('released regions are used before new address space', () => {
  const pool = newPool();
  const first = regions(pool, 8);
  for (const block of first) pool.free(block);
  pool.releaseIdle(Infinity);
  pool.releaseIdle(Infinity);
  const slabs = new Set(first.map(({ slab }) => slab));
  expect(regions(pool, 8).every(({ slab }) => slabs.has(slab))).toBe(true);
  expect(pool.slabBytes).toBe(8 * REGION_BYTES);
});

test('no byte of a block that is in use or pinned is ever released', () => {
  fc.assert(
    fc.property(fc.nat(), (seed) => {
      const prng = new Prng(seed);
      const pool = newPool();
      const held: Block[] = [];
      for (let step = 0; step < 200; step++) {
        if (prng.chance(1, 2)) {
          const block = pool.allocate(prng.chance(1, 2) ? REGION_BYTES : 4096 << prng.below(6));
          block.bytes.fill(1);
          pool.pin(block);
          if (prng.chance(1, 3)) pool.free(block);
          held.push(block);
        } else {
          for (const block of held.splice(prng.below(held.length + 1), 1)) {
            if (!block.freed) pool.free(block);
            pool.unpin(block);
          }
        }
        if (prng.chance(1, 3)) pool.releaseIdle(prng.below(4) * REGION_BYTES);
      }
      pool.releaseIdle(Infinity);
      pool.releaseIdle(Infinity);
      expect(pool.slabBytes).toBe(pool.regionBytes);
      pool.releaseSlack();
      expect(held.filter(({ bytes }) => bytes.includes(0))).toEqual([]);
    }),
    { numRuns: 30 },
  );
});

test('the unwritten part of a block is released while it is being filled', () => {
  const pool = newPool();
  const [block] = regions(pool, 4);
  if (block !== undefined) pool.setFilling(block, { length: 1_000 });
  releasedBytes = 0;
  pool.releaseSlack();
  expect(releasedBytes).toBe(REGION_BYTES - 1_000);
});

test.each([
  [4, 4 * REGION_BYTES],
  [5, 5 * 4096],
])('an idle pool with one page in each of %i regions counts %i bytes', (count, expected) => {
  const pool = newPool();
  const pages = REGION_BYTES / 4096;
  const blocks = Array.from({ length: count * pages }, () => pool.allocate(4096));
  for (const [i, block] of blocks.entries()) if (i % pages !== 0) pool.free(block);
  pool.releaseSlack();
  expect(pool.regionBytes).toBe(expected);
});

test('a store keeps its values when memory is released between its writes', () => {
  const pool = newPool();
  const store = smallStore({ pool });
  const prng = new Prng(1);
  const versions = new Map<number, number>();
  for (let version = 1; version <= 3_000; version++) {
    const key = prng.below(200);
    store.set(bytes(`key-${key}`), patterned(300, version), version, 0);
    versions.set(key, version);
    if (version % 20 !== 0) continue;
    pool.releaseIdle(Infinity);
    pool.releaseSlack();
  }
  for (const [key, version] of versions) {
    expect(store.lookUp(bytes(`key-${key}`), 0)).toBe('hit');
    expect(store.entry.copyOfValue()).toEqual(patterned(300, version));
  }
});

test('a pool that releases its holes gains the memory of each small block, and keeps the others intact', () => {
  const pool = new SlabPool({
    onReserved: () => undefined,
    release: (slab, start, end) => void new Uint8Array(slab).fill(0, start, end),
  });
  const [early, kept, late] = [pool.allocate(4096), pool.allocate(4096), pool.allocate(4096)];
  for (const { bytes } of [early, kept, late]) bytes.fill(1);
  pool.free(early);
  pool.releaseHoles();
  pool.free(late);
  expect(pool.regionBytes).toBe(4096);
  expect([early.bytes.includes(1), kept.bytes.includes(0), late.bytes.includes(1)]).toEqual([false, false, false]);
});

test.each([4096, 16_384, 65_536])(
  'with kernel pages of %i bytes, only whole free ones count as returned',
  (pageBytes) => {
    const pool = new SlabPool({ pageBytes, onReserved: () => undefined, release: () => undefined });
    const [prng, blocks] = [new Prng(pageBytes), [] as Block[]];
    pool.releaseHoles();
    for (let step = 0; step < 1_000; step++) {
      if (blocks.length < 20 || prng.chance(1, 2)) blocks.push(pool.allocate(4096 << prng.below(7)));
      else for (const block of blocks.splice(prng.below(blocks.length), 1)) pool.free(block);
      const resident = new Map<unknown, Set<number>>();
      for (const { slab, bytes } of blocks) {
        const pages = resident.get(slab) ?? new Set();
        resident.set(slab, pages);
        for (let at = 0; at < bytes.length; at += 4096) pages.add(Math.floor((bytes.byteOffset + at) / pageBytes));
      }
      expect(pool.regionBytes).toBe([...resident.values()].reduce((sum, { size }) => sum + size * pageBytes, 0));
    }
  },
);

test('released memory is announced when it is used again', () => {
  const reused: number[] = [];
  const reuse = (_: SharedArrayBuffer, start: number, end: number): void => void reused.push(end - start);
  const pool = new SlabPool({ onReserved: () => undefined, release: () => undefined, reuse });
  pool.allocate(REGION_BYTES);
  const block = pool.allocate(8192);
  pool.setFilling(block, { length: 1 });
  pool.releaseSlack();
  pool.setFilling(block, undefined);
  expect(reused).toEqual([REGION_BYTES, 8192, 8192]);
});
