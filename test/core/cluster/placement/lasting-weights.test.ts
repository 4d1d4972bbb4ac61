import { expect, test } from 'vitest';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { LASTING_MS, LastingWeights } from '../../../../src/core/cluster/placement/lasting-weights.js';
import { planMove } from '../../../../src/core/cluster/placement/move-plan.js';
import { incarnationOf, newMap, nodes } from '../some-maps.js';
import { observe } from '../some-observations.js';

const MIB = 2 ** 20;
const MINUTE = 60_000;

/** Nodes whose positions have 10 MiB each, except for a queue in the first. A move completes at once. */
class Cluster {
  map: ClusterMap = newMap(2, 1, 4);
  weights = new LastingWeights();
  count = 4;
  /** The space for data of each node. */
  spaceMib = Infinity;
  /** The share of each parity position that is on disk. */
  diskShare = 0;
  private nowMs = 0;

  constructor() {
    this.run(5 * MINUTE, 0);
  }

  /** Returns the number of moves. */
  run(ms: number, queueMib: number): number {
    let moves = 0;
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 15_000) {
      const reports = nodes(this.count).map((nodeId, i) => {
        const loads = this.map.groups
          .filter(({ holders }) => holders.includes(nodeId))
          .map(({ id: group, holders }) => {
            const hasQueue = group === 0 && holders.indexOf(nodeId) !== 1;
            const bytes = (hasQueue ? 10 + queueMib : 10) * MIB;
            return {
              group,
              bytes,
              diskBytes: holders.indexOf(nodeId) === 2 ? this.diskShare * bytes : 0,
              processor: 0,
            };
          });
        const roomBytes = Math.max(
          0,
          this.spaceMib * MIB - loads.reduce((sum, { bytes, diskBytes }) => sum + bytes - diskBytes, 0),
        );
        return [i + 1, { report: { loads, mostPlaces: 99, roomBytes } }] as const;
      });
      const changed = { members: nodes(this.count), lastingWeightOf: this.weights.weightOf };
      const observed = observe(this.map, this.count, Object.fromEntries(reports), changed);
      this.weights.observe(this.map, { ...observed, nowMs: this.nowMs });
      const move = planMove(this.map, observed);
      if (move?.type !== 'begin-move') continue;
      moves++;
      const groups = this.map.groups.map((group) => {
        if (group.id !== move.group) return group;
        const holders = group.holders.with(move.position, move.member.nodeId);
        return { ...group, holders, inSync: holders.map((nodeId) => incarnationOf(Number(nodeId.slice(1)))) };
      });
      this.map = { ...this.map, groups };
    }
    return moves;
  }

  rounds(count: number, fullMs: number, emptyMs: number): readonly number[] {
    return Array.from({ length: count }, () => this.run(fullMs, 50) + this.run(emptyMs, 0));
  }
}

test.each([
  [1, 1],
  [10, 10],
  [25, 1],
])('a queue that is full for %i minutes and empty for %i moves nothing', (full, empty) => {
  expect(new Cluster().rounds(4, full * MINUTE, empty * MINUTE)).toEqual([0, 0, 0, 0]);
});

test('a size that lasts moves positions, which neither a short drop nor an election brings back', () => {
  const cluster = new Cluster();
  expect(cluster.run(LASTING_MS - MINUTE, 50)).toBe(0);
  expect(cluster.run(5 * MINUTE, 50)).toBeGreaterThan(0);
  expect(cluster.rounds(2, MINUTE, 20 * MINUTE)).toEqual([0, 0]);
  cluster.weights = new LastingWeights();
  expect(cluster.run(2 * LASTING_MS, 50)).toBe(0);
  expect(cluster.run(LASTING_MS + 5 * MINUTE, 0)).toBeGreaterThan(0);
});

test('a node that runs out of memory gives positions away at once, and only once', () => {
  const cluster = new Cluster();
  cluster.spaceMib = 150;
  const [first, ...later] = cluster.rounds(4, 3 * MINUTE, 5 * MINUTE);
  expect(first).toBeGreaterThan(0);
  expect(later).toEqual([0, 0, 0]);
});

test('parity on disk does not make a node short of memory', () => {
  const cluster = new Cluster();
  // The node with the queue has 110 MiB in memory, and 30 MiB on disk.
  [cluster.spaceMib, cluster.diskShare] = [150, 1];
  expect(cluster.rounds(2, 3 * MINUTE, 5 * MINUTE)).toEqual([0, 0]);
});

test('a new node gets its share beside a queue, and the moves end', () => {
  const cluster = new Cluster();
  cluster.count = 6;
  expect(cluster.rounds(3, 5 * MINUTE, 5 * MINUTE).at(-1)).toBe(0);
  const held = nodes(6).map((nodeId) => cluster.map.groups.filter(({ holders }) => holders.includes(nodeId)).length);
  expect(Math.max(...held) - Math.min(...held)).toBeLessThanOrEqual(1);
});
