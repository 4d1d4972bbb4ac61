/** Defines the messages from which the leader finds slow nodes. They may be lost, duplicated and reordered. */
import type { NodeId } from '../../../base/ids.js';
import type { ClusterHealth } from './node-health.js';

/** What the main thread measures in one round. */
export interface Vitals {
  /** The longest delay of its event loop. */
  readonly lagMs: number;
  /** The CPU time of the process per second. */
  readonly cpuMs: number;
  /** The fastest flush for which writes wait, if there was one. */
  readonly flushMs?: number | undefined;
  readonly hasRequests: boolean;
}

/** The fastest and the slowest round trip to a peer in one round. */
export interface RoundTrips {
  readonly nodeId: NodeId;
  readonly minMs: number;
  readonly maxMs: number;
  /** Whether no padded probe was echoed. */
  readonly isUnpadded?: boolean;
}

export interface HealthReport extends Vitals {
  /** The longest delay of the control thread in this round and the previous one, since the nodes' rounds overlap. */
  readonly controlLagMs: number;
  readonly links: readonly RoundTrips[];
}

export interface Probe {
  /** The time on the prober's clock. The echo repeats it, and the padding. */
  readonly sentMs: number;
  readonly paddingBytes: number;
  readonly isEcho: boolean;
}

export interface Evaluation extends ClusterHealth {
  readonly term: number;
  readonly round: number;
  /** Whether nodes probe at the high rate. */
  readonly isActive: boolean;
}

export type HealthMessage =
  | { readonly type: 'probe'; readonly probe: Probe }
  | { readonly type: 'health-report'; readonly report: HealthReport }
  | { readonly type: 'evaluation'; readonly evaluation: Evaluation };
