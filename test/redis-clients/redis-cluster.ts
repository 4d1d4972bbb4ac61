/** Describes clusters of real processes for tests with Redis clients. */
import type { ClusterShape, ProcessCluster } from '../support/process-cluster.js';

/** Small clusters of both modes. Not every node has every key, so some requests are forwarded. */
export const SHAPES: readonly [name: string, shape: ClusterShape][] = [
  ['raft mode', { mode: 'raft', nodes: 3 }],
  ['ecc mode', { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }],
];

/** Returns a Raft follower, which a client without topology may connect to. */
export async function someFollower(cluster: ProcessCluster): Promise<string> {
  const leader = await cluster.leader();
  return cluster.founders.find((id) => id !== leader) ?? leader;
}
