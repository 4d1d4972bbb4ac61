/** Tests the memory of positions, and what the planners make of it when parity is on disk. */
import { describe, expect, test } from 'vitest';
import type { Code } from '../../../../src/core/cluster/code-layout.js';
import {
  indexShareOf,
  maxPositionBytes,
  memoryOf,
  sizesAt,
} from '../../../../src/core/cluster/placement/position-memory.js';
import { layoutSummaryOf } from '../../../../src/service/reports/status/layout.js';
import { successorsOf } from '../../../../src/service/reports/status/node-positions.js';
import { GIB, LARGE_DISK, type Machine, machinesIn, ModelCluster } from './model-cluster.js';

const RS32 = { k: 3, m: 2 };
const DISK = { cacheBytes: 30, smallShardBytes: 5, maxBytes: 1_000 };
const SHAPE = { k: 3, indexShare: 0.2 };

describe('the memory of a node', () => {
  test.each([
    ['its shards fit the cache', 20, 3 * 20 + 2 * 12 + 32],
    ['the disk takes the rest', 100, 3 * 100 + 2 * 60 + 40],
    ['the disk is full', 1_000, 3 * 1_000 + 2 * 600 + 600],
  ])('if %s', (_, positionBytes, bytes) => {
    const counts = { data: 3, parity: 2 };
    expect(memoryOf(DISK, counts, sizesAt(positionBytes, SHAPE))).toBeCloseTo(bytes);
    expect(maxPositionBytes(DISK, counts, SHAPE, bytes)).toBeCloseTo(positionBytes);
  });

  test('limits shards without indexes only through the disk', () => {
    expect(maxPositionBytes(DISK, { data: 0, parity: 2 }, { k: 3 }, 100)).toBe(550);
    expect(maxPositionBytes(DISK, { data: 0, parity: 2 }, { k: 3 }, 40)).toBe(20);
  });

  test('does not take the indexes of nearly empty positions for typical', () => {
    expect([indexShareOf(0, 0), indexShareOf(1_000, 9_000), indexShareOf(3 * GIB, GIB)]).toEqual([0, 0, 0.25]);
  });
});

const onDisk = (machines: readonly Machine[]): Machine[] =>
  machines.map((each) => ({ ...each, parityDisk: LARGE_DISK }));

function clusterOf(code: Code, machines: readonly Machine[], groupsPerNode?: number): ModelCluster {
  const cluster = new ModelCluster(code, machines, groupsPerNode);
  cluster.indexShare = 0.03;
  return cluster;
}

const dataPositionsOf = (cluster: ModelCluster): number[] =>
  [...cluster.nodes.keys()].map((nodeId) => cluster.dataPositionsOf(nodeId));

describe('with parity on disk', () => {
  test.each([
    [{ k: 2, m: 1 }, 1],
    [RS32, 1],
    [RS32, 4],
    [{ k: 4, m: 2 }, 2],
  ])('equal nodes of %j with %i groups each keep their share of the data positions', (code, groupsPerNode) => {
    const cluster = clusterOf(code, onDisk(machinesIn('a'.repeat(code.k + code.m + 1))), groupsPerNode).fill(0.4);
    const expectShares = (): void => {
      const share = (cluster.settle().map.groups.length * code.k) / cluster.nodes.size;
      expect(Math.max(...dataPositionsOf(cluster))).toBe(Math.ceil(share));
    };
    for (const machine of onDisk(machinesIn('aaaaaa'))) {
      cluster.add(machine);
      expectShares();
    }
    cluster.setUp('n2', false);
    cluster.settle();
    for (const machine of ['n2', 'n1', 'n3', 'n6', 'n7', 'n5']) {
      cluster.remove(machine);
      expectShares();
    }
  });

  test('unequal nodes get data positions in proportion to their memory', () => {
    const cluster = clusterOf({ k: 2, m: 1 }, onDisk(machinesIn('aaaa'))).fill(0.9);
    for (const machine of onDisk(machinesIn('aa', 8 * GIB))) cluster.add(machine);
    expect(dataPositionsOf(cluster.settle())).toEqual([4, 4, 4, 4, 8, 8]);
  });

  test('a full cluster gives an added node its share', () => {
    const cluster = clusterOf(RS32, onDisk(machinesIn('aaaaa'))).fill(1);
    const before = cluster.capacityBytes;
    for (const machine of onDisk(machinesIn('a'))) cluster.add(machine);
    expect(dataPositionsOf(cluster.settle())).toEqual([10, 10, 10, 10, 10, 10]);
    expect(cluster.capacityBytes / before).toBeCloseTo(1.2, 1);
  });

  test.each([
    [6, 0.72, true],
    [6, 0.78, false],
    [8, 0.77, true],
    [8, 0.82, false],
  ])('%i nodes that are %d full replace a lost one as the status says: %s', (count, share, heals) => {
    const cluster = clusterOf(RS32, onDisk(machinesIn('a'.repeat(count)))).fill(share);
    const canHeal = layoutSummaryOf(cluster.report())?.canHeal;
    cluster.setUp('n2', false);
    const hasSuccessors = successorsOf(cluster.report(), 'n2').withoutCapacity === 0;
    expect([canHeal, hasSuccessors, cluster.settle().positionsOf('n2') === 0]).toEqual([heals, heals, heals]);
  });

  test.each([
    ['large', LARGE_DISK.maxBytes, 0],
    ['full', 0, 8],
  ])(
    'nodes without room for a data position take parity positions unless their disks are full: %s',
    (_, maxBytes, left) => {
      const machines = machinesIn('aaaaaaaa').map((each) => ({ ...each, parityDisk: { ...LARGE_DISK, maxBytes } }));
      const cluster = clusterOf(RS32, machines).fill(0.97);
      expect(layoutSummaryOf(cluster.report())?.canHeal).toBe(false);
      cluster.setUp('n2', false);
      cluster.settle();
      expect([cluster.dataPositionsOf('n2'), cluster.positionsOf('n2')]).toEqual([12, 12 + left]);
    },
  );

  test('a node in a third zone joins every group only if its share of the data positions fits', () => {
    const zonesAt = (share: number): number => {
      const cluster = clusterOf({ k: 2, m: 1 }, onDisk(machinesIn('aabb'))).fill(share);
      for (const machine of onDisk(machinesIn('c'))) cluster.add(machine);
      return cluster.settle().tolerance.zones;
    };
    expect([zonesAt(0.6), zonesAt(0.95)]).toEqual([1, 0]);
  });

  test('a node that keeps its parity in memory decides the capacity', () => {
    const [mixed, inMemory] = [[...onDisk(machinesIn('aaaa')), ...machinesIn('a')], machinesIn('aaaaa')].map(
      (machines) => layoutSummaryOf(new ModelCluster(RS32, machines).report()),
    );
    expect(mixed?.capacityBytes).toBe(inMemory?.capacityBytes);
    expect(Object.keys(mixed?.unusableBytes ?? {})).toEqual(['n1', 'n2', 'n3', 'n4']);
  });
});
