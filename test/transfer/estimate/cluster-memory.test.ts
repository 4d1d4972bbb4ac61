import { expect, test } from 'vitest';
import { memoryOn, PROCESS_BYTES } from '../../../src/transfer/estimate/cluster-memory.js';
import { usableBytesWith } from '../../../src/core/replication/memory/memory-reserve.js';
import { minWritableShareOf } from '../../../src/service/reports/status/writable-memory.js';
import { minMemoryBytes } from '../../../src/node/config/ecc-config.js';

const GIB = 1024 ** 3;
const FIVE = { nodes: 5, code: { k: 3, m: 2 } };
const spread = (bytes: number) => ({
  bytes,
  records: bytes / 1024,
  bySlot: new Map(),

  uncompressedBytes: bytes,
});
const inOneSlot = (bytes: number) => ({ ...spread(bytes), bySlot: new Map([[7, spread(bytes)]]) });

test.each([
  [FIVE, 2, 5 / 3],
  [{ nodes: 10, code: { k: 8, m: 2 } }, 2, 10 / 8],
  [{ nodes: 7, code: { k: 2, m: 1 } }, 1, 3 / 2],
  [{ nodes: 4, code: undefined }, 1, 4],
])('evenly spread data takes a little more than the redundancy of %j', (shape, toleratedFailures, redundancy) => {
  const memory = memoryOn(shape, spread(10 * GIB));
  expect(memory).toMatchObject({ toleratedFailures, problem: undefined });
  expect(memory.dataBytes / (10 * GIB * redundancy)).toSatisfy((share: number) => share > 1.02 && share < 1.1);
  expect(memory.totalBytes).toBe(memory.dataBytes + shape.nodes * PROCESS_BYTES);
  expect(memory.nodeBytes / memory.totalBytes).toBeCloseTo(1 / shape.nodes);
  expect(memory.dataBytes / shape.nodes / memory.maxMemoryBytes).toSatisfy((fill: number) => fill > 0.79 && fill < 0.9);
});

test.each([0.05, 0.3, 30])('a planned node for %d GiB is clearly below the alert for its memory', (gib) => {
  for (const eviction of ['noeviction', 'ttl', 'volatile-lru'] as const)
    for (const { nodes, code } of [FIVE, { nodes: 3, code: { k: 2, m: 1 } }, { nodes: 10, code: { k: 8, m: 2 } }]) {
      const { maxMemoryBytes, dataBytes } = memoryOn({ nodes, code, eviction }, spread(gib * GIB));
      const shardCounts = { data: 4 * code.k, parity: 4 * code.m };
      const capacityBytes = usableBytesWith(undefined, eviction)(maxMemoryBytes, code, shardCounts);
      expect(1 - dataBytes / nodes / capacityBytes).toBeGreaterThan(1.25 * minWritableShareOf({ capacityBytes }));
    }
});

test('data in one hash slot has m full copies as parity, and the limit is that of the fullest node', () => {
  const { dataBytes, maxMemoryBytes } = memoryOn(FIVE, inOneSlot(GIB));
  expect(dataBytes / GIB).toBeCloseTo(3.1, 1);
  expect(maxMemoryBytes).toBeGreaterThan(1.25 * GIB);
});

test.each([FIVE, { nodes: 10, code: { k: 8, m: 2 } }])('with parity on disk, %j takes about one copy', (shape) => {
  const [inMemory, onDisk] = [0, Infinity].map((parityRoomBytes) =>
    memoryOn({ ...shape, parityRoomBytes }, spread(100 * GIB)),
  );
  expect(onDisk!.dataBytes / (100 * GIB)).toSatisfy((share: number) => share > 1.02 && share < 1.1);
  expect(inMemory?.parityDiskBytes).toBe(0);
  expect(onDisk!.dataBytes + onDisk!.parityDiskBytes).toBeCloseTo(inMemory!.dataBytes, -1);
  expect(onDisk!.maxMemoryBytes).toBeLessThan(0.85 * inMemory!.maxMemoryBytes);
});

test('parity stays in memory as far as it fits the cache, or does not fit the disk', () => {
  expect(memoryOn({ ...FIVE, parityRoomBytes: Infinity }, spread(GIB / 10))).toEqual(memoryOn(FIVE, spread(GIB / 10)));
  expect(memoryOn({ ...FIVE, parityRoomBytes: GIB }, spread(100 * GIB)).parityDiskBytes).toBeCloseTo(5 * GIB, -1);
});

test('the limit leaves room for what is loaded before there is a dictionary', () => {
  const compressed = { ...spread(GIB / 1000), uncompressedBytes: GIB / 10 };
  expect(memoryOn(FIVE, compressed).maxMemoryBytes).toBeGreaterThan(((GIB / 10) * (5 / 3)) / 5);
});

test('no data gets a limit with which a node starts', () => {
  expect(memoryOn(FIVE, spread(0))).toMatchObject({ dataBytes: 0, maxMemoryBytes: minMemoryBytes(FIVE.code) });
});

test('data beyond the address space of a store is a problem', () => {
  expect(memoryOn({ nodes: 3, code: undefined }, spread(20 * GIB)).problem).toContain('only --mode ecc');
  expect(memoryOn(FIVE, inOneSlot(20 * GIB)).problem).toContain('one partition would have 20.0 GiB');
  expect(memoryOn(FIVE, spread(20 * GIB)).problem).toBeUndefined();
});
