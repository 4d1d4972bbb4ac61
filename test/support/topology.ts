/** Builds topologies for tests, to which most of their fields are irrelevant. */
import type { Topology } from '../../src/service/topology.js';

/** What a cluster of the newest version announces to clients. */
const NEWEST = { writeIds: true, stepVersions: true, sharedReplies: true } as const;

export function raftTopology(nodes: readonly string[] = [], leader = ''): Topology {
  return {
    nodes,
    leader,
    mode: 'raft',
    k: 0,
    primaries: [],
    mapIndex: 0,
    lossGenerations: [],
    clusterId: '',
    ...NEWEST,
  };
}

/** Returns the topology of a cluster before version 11, whose writes have no IDs and are not batched. */
export function withoutWriteIds({
  writeIds: _ids,
  stepVersions: _versions,
  sharedReplies: _replies,
  ...earlier
}: Topology): Topology {
  return earlier;
}

/** @param primaries k for each group */
export function eccTopology(
  nodes: readonly string[],
  k: number,
  primaries: readonly string[],
  mapIndex: number,
  lossGenerations: readonly number[] = [],
): Topology {
  return { nodes, leader: '', mode: 'ecc', k, primaries, mapIndex, lossGenerations, clusterId: '', ...NEWEST };
}
