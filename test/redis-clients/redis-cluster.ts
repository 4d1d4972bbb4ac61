/** Starts clusters of real processes for tests with Redis clients. */
import { RELAXED_TIMEOUTS } from '../kv-conformance/processes.js';
import { ProcessCluster, type ClusterShape } from '../support/process-cluster.js';

/** Small clusters of both modes. Not every node has every key, so some requests are forwarded. */
export const SHAPES: readonly [name: string, shape: ClusterShape][] = [
  ['raft mode', { mode: 'raft', nodes: 3 }],
  ['ecc mode', { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }],
];

/** Starts a cluster for tests of replies, which do not depend on fast failure detection. */
export function startRelaxed(shape: ClusterShape): Promise<ProcessCluster> {
  return ProcessCluster.start(shape, RELAXED_TIMEOUTS[shape.mode]);
}

/** Returns a Raft follower, which a client without topology may connect to. */
export async function someFollower(cluster: ProcessCluster): Promise<string> {
  const leader = await cluster.leader();
  return cluster.founders.find((id) => id !== leader) ?? leader;
}
