/** Starts clusters of real processes for tests with Redis clients. */
import { UNHURRIED } from '../kv-conformance/processes.js';
import { ProcessCluster, type ClusterShape } from '../support/process-cluster.js';

/** Small ones of both modes; not every node has every key, so that some requests are forwarded. */
export const SHAPES: readonly [name: string, shape: ClusterShape][] = [
  ['raft mode', { mode: 'raft', nodes: 3 }],
  ['ecc mode', { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }],
];

/** A cluster whose answers matter, and not how soon a failure is noticed. */
export function startUnhurried(shape: ClusterShape): Promise<ProcessCluster> {
  return ProcessCluster.start(shape, UNHURRIED[shape.mode]);
}

/** A follower of Raft, as a client that knows nothing may find. */
export async function someFollower(cluster: ProcessCluster): Promise<string> {
  const leader = await cluster.leader();
  return cluster.founders.find((id) => id !== leader) ?? leader;
}
