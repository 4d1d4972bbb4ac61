import { describe, expect, test } from 'vitest';
import { checkCode } from '../../../../src/core/cluster/code-layout.js';
import {
  minMemoryLimitBytes,
  mostPlaces,
  reserveBytes,
  type NodeShape,
} from '../../../../src/core/replication/memory/memory-reserve.js';
import { NodeMemory } from '../../../../src/core/replication/memory/node-memory.js';
import { MemorySumsCache } from '../../../../src/core/replication/resync/memory-sums-cache.js';
import { SegmentLayout, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

const KIB = 1024;
const GIB = 1024 ** 3;
const UNIT = 256 * KIB;
const CODES = Array.from({ length: 40 }, (_, i) => ({ k: 1 + Math.floor(i / 4), m: i % 4 })).filter(
  ({ k, m }) => checkCode(k, m, k + m) === undefined,
);
const RS32: NodeShape = { k: 3, m: 2, layout: STANDARD_LAYOUT };

describe('the reserve of a large memory limit', () => {
  test('counts each position once, as in a new cluster, unless the positions are given', () => {
    // 9 partitions, the parity of 2 groups, the 6 shards of a rebuild, 2 for a moment, 3 regions.
    expect(reserveBytes(GIB, RS32)).toBe((9 * 2.5 + 2 * 2 + 6 + 2 + 3) * UNIT);
    expect(reserveBytes(GIB, { ...RS32, shardCounts: { data: 3, parity: 2 } })).toBe(reserveBytes(GIB, RS32));
  });

  test('grows with each additional position, and is small without any', () => {
    const reserveOf = (data: number, parity: number) => reserveBytes(GIB, { ...RS32, shardCounts: { data, parity } });
    expect(reserveOf(4, 2) - reserveOf(3, 2)).toBe(2.5 * UNIT);
    expect(reserveOf(3, 3) - reserveOf(3, 2)).toBe((3 * 2.5 + 2) * UNIT);
    expect(reserveOf(0, 0)).toBe((6 + 2 + 3) * UNIT);
  });
});

describe('the number of positions that fit on a node', () => {
  test("is a new cluster's share per node at the minimum limit, and more at a larger one", () => {
    const minimum = minMemoryLimitBytes(RS32);
    expect(mostPlaces(minimum, RS32)).toBe(5);
    expect(mostPlaces(minimum, { ...RS32, shardCounts: { data: 0, parity: 0 } })).toBe(5);
    expect(mostPlaces(2 * minimum, RS32)).toBeGreaterThan(5);
    expect(mostPlaces(Infinity, RS32)).toBe(1_000);
  });

  test('is never less than that share, and a part of it reserves no more than all of it', () => {
    const small = new SegmentLayout([
      { count: 400, bytes: 4 * KIB },
      { count: 0xffff, bytes: 16 * KIB },
    ]);
    for (const layout of [STANDARD_LAYOUT, small]) {
      for (const { k, m } of CODES) {
        const minimum = minMemoryLimitBytes({ k, m, layout });
        for (let data = 0; data <= k; data++) {
          for (let parity = 0; parity <= m; parity++) {
            const maximum = mostPlaces(minimum, { k, m, layout, shardCounts: { data, parity } });
            expect([k, m, data, parity, maximum >= k + m]).toEqual([k, m, data, parity, true]);
            expect(reserveBytes(minimum, { k, m, layout, shardCounts: { data, parity } })).toBeLessThanOrEqual(
              reserveBytes(minimum, { k, m, layout }),
            );
          }
        }
      }
    }
  });
});

describe('the memory of a node', () => {
  const memoryOf = (policy: 'noeviction' | 'lru') =>
    new NodeMemory(new SlabPool(), { maxBytes: GIB, policy }, { ...RS32, shardCounts: { data: 3, parity: 2 } });

  test('reserves more as soon as it has more positions, and less when it has fewer', () => {
    const memory = memoryOf('noeviction');
    const before = memory.reserveBytes;
    const free = memory.freeBytes;
    memory.onPositions({ data: 4, parity: 3 });
    expect(memory.reserveBytes - before).toBe((4 * 2.5 + 2) * UNIT);
    expect(free - memory.freeBytes).toBe((4 * 2.5 + 2) * UNIT);
    memory.onPositions({ data: 3, parity: 2 });
    expect(memory.reserveBytes).toBe(before);
  });

  test('fits another position when the free memory equals the size of one of its positions', () => {
    const memory = memoryOf('noeviction');
    const free = memory.freeBytes;
    const use = (heldBytes: number) =>
      memory.join({ sums: new MemorySumsCache(() => ({ heldBytes, reservedBytes: 0 })), parityBytes: 0 });
    use(free / 2);
    expect(memory.mostPlaces(5)).toBe(10);
    use(free / 3 + 10);
    expect(memory.mostPlaces(5)).toBe(5);
    // An eviction policy frees memory.
    const evicting = memoryOf('lru');
    evicting.join({ sums: new MemorySumsCache(() => ({ heldBytes: free, reservedBytes: 0 })), parityBytes: 0 });
    expect(evicting.mostPlaces(5)).toBeGreaterThan(50);
  });
});
