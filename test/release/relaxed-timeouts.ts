import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';

/** For tests that load nodes of releases up to 0.6.0, which count a main thread that is busy for half a second as failed. */
export const RELAXED_TIMEOUTS: Readonly<Record<ClusterShape['mode'], NodeFlags>> = {
  raft: { 'election-ticks': '20' },
  ecc: { 'election-ticks': '20', 'lease-ms': '2000', 'heartbeat-timeout-ms': '2500', 'link-timeout-ms': '5000' },
};
