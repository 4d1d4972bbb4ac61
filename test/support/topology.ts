/** Builds topologies for tests, to which most of their fields are irrelevant. */
import type { Topology } from '../../src/service/topology.js';

export function raftTopology(nodes: readonly string[] = [], leader = ''): Topology {
  return { nodes, leader, mode: 'raft', k: 0, primaries: [], mapIndex: 0, lossGenerations: [], clusterId: '' };
}

/** @param primaries k for each group */
export function eccTopology(
  nodes: readonly string[],
  k: number,
  primaries: readonly string[],
  mapIndex: number,
  lossGenerations: readonly number[] = [],
): Topology {
  return { nodes, leader: '', mode: 'ecc', k, primaries, mapIndex, lossGenerations, clusterId: '' };
}
