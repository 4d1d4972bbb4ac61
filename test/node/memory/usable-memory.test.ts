import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/ids.js';
import { GROUPS_PER_NODE, defaultGroups } from '../../../src/core/cluster/default-layout.js';
import { type ClusterMap, EMPTY_MAP, type Group } from '../../../src/core/cluster/map/cluster-map.js';
import { type NodeCapacity, unusableMemoryWarning } from '../../../src/node/memory/usable-memory.js';
import { newMap } from '../../core/cluster/some-maps.js';

const GIB = 1024 ** 3;

/** Returns the map of a new cluster of k + m nodes. */
function mapOf(k: number, m: number, perNode = GROUPS_PER_NODE): ClusterMap {
  const nodeIds = Array.from({ length: k + m }, (_, i) => `n${i + 1}` as NodeId);
  const [template] = newMap(2, 1).groups as [Group];
  return {
    ...EMPTY_MAP,
    k,
    m,
    groups: defaultGroups(nodeIds, k, m, perNode * nodeIds.length).map((holders) => ({ ...template, holders })),
  };
}

function warningAt(gib: number, map: ClusterMap, changed: Partial<NodeCapacity> = {}): string | undefined {
  const node = { nodeId: 'n1' as NodeId, maxBytes: gib * GIB, workers: 1, heapLimitBytes: 4 * GIB };
  return unusableMemoryWarning({ ...node, isParityOnDisk: false, ...changed }, map);
}

test.each([
  [1, 0, 64],
  [2, 1, 192],
  [3, 2, 198],
])('a node of a new RS(%i,%i) cluster can use %i GiB with its parity in memory', (k, m, gib) => {
  expect(warningAt(gib, mapOf(k, m))).toBeUndefined();
  expect(warningAt(gib + 1, mapOf(k, m))).toContain('--workers 2');
});

test.each([
  [1, 0, 64],
  [2, 1, 128],
  [3, 2, 119],
])('with a journal, one of RS(%i,%i) can use %i GiB, as docs/operations/sizing.md lists it', (k, m, gib) => {
  expect(warningAt(gib, mapOf(k, m), { isParityOnDisk: true })).toBeUndefined();
  expect(warningAt(gib + 1, mapOf(k, m), { isParityOnDisk: true })).toContain('--workers 2');
});

test('the warning names the bound and the number of workers for the whole machine', () => {
  expect(warningAt(200, mapOf(2, 1), { workers: 4 })).toBe(
    'this node can use only 192.0 GiB of its memory limit of 200.0 GiB, because its 12 shard positions address ' +
      '16.0 GiB each: --workers 5 and then `dcache cluster reshape` would use all of it',
  );
});

test('a larger heap helps up to the address space of the shard positions', () => {
  expect(warningAt(320, mapOf(3, 2))).toMatch(/heap of 4.0 GiB .* --max-old-space-size/);
  expect(warningAt(320, mapOf(3, 2), { heapLimitBytes: 8 * GIB })).toBeUndefined();
  expect(warningAt(321, mapOf(3, 2), { heapLimitBytes: 8 * GIB })).toContain('only 320.0 GiB');
});

test('a cluster that was created with few groups needs no workers to use more', () => {
  expect(warningAt(64, mapOf(2, 1, 1))).toMatch(/only 48.0 GiB .* each: `dcache cluster reshape` would/);
});

test('a joining node counts the positions that it will get', () => {
  const joiner = { nodeId: 'n4' as NodeId };
  expect(warningAt(144, mapOf(2, 1), joiner)).toBeUndefined();
  expect(warningAt(145, mapOf(2, 1), joiner)).toContain('its 9 shard positions');
});

test('there is no warning without a limit, or before the cluster has groups', () => {
  expect([warningAt(Infinity, mapOf(2, 1)), warningAt(1_000, EMPTY_MAP)]).toEqual([undefined, undefined]);
});
