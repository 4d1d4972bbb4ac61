/**
 * Defines what nodes measure of each other, and what the Raft leader concludes (docs/internals/slow-nodes.md). All of it
 * is soft state, which is never written to disk.
 */
import type { NodeId } from '../../../base/ids.js';

/** Nodes report, and the leader evaluates, once per round. */
export const ROUND_MS = 1_000;

/** The live setting that turns exclusion off if it is `no`. */
export const EXCLUSION_SETTING = 'remove-slow-nodes';

export const SLOW_CAUSES = ['network', 'cpu', 'disk'] as const;
export type SlowCause = (typeof SLOW_CAUSES)[number];

/** `flapping` means repeated removals, and `link` a removal for several broken links. */
export const CAUSES = [...SLOW_CAUSES, 'flapping', 'link'] as const;
export type Cause = (typeof CAUSES)[number];

/**
 * What the cluster does about a suspect. `excluded` means that it is out of its groups (ecc mode) and sends its clients
 * elsewhere. The other values say why it stays:
 *
 * - `redundancy`: its groups could not lose another node, or `min-replicas-to-write` needs it.
 * - `other-node`: another node is down, out of sync, stopping or slow.
 * - `reconfiguration`: a reshape or the removal of a node is in progress.
 * - `disabled`: the setting is off.
 * - `readmitted`: an operator has readmitted it.
 */
export const DECISIONS = ['excluded', 'redundancy', 'other-node', 'reconfiguration', 'disabled', 'readmitted'] as const;
export type Decision = (typeof DECISIONS)[number];

/** The latencies of one node in the last round. A field is undefined if it was not measured. */
export interface NodeLatency {
  readonly nodeId: NodeId;
  /** The fastest round trip, which most of its links reach or exceed. */
  readonly roundTripMs?: number | undefined;
  /** How much longer the slowest round trip took, on at least two links. Packet loss and a narrow link show here. */
  readonly jitterMs?: number | undefined;
  /** The longest delay of its main event loop. */
  readonly lagMs?: number | undefined;
  /** The fastest disk flush for which writes wait. */
  readonly flushMs?: number | undefined;
}

/** An incarnation that has been slow or was removed within the last minutes. */
export interface HealthRecord {
  readonly nodeId: NodeId;
  readonly incarnation: number;
  readonly cause: Cause;
  /** For a slow cause, the node's latency and that of its peers when it was last slow. Otherwise both are 0. */
  readonly latencyMs: number;
  readonly usualMs: number;
  /** How often it has been slow or was removed. */
  readonly incidents: number;
  /** The rounds since the last incident began, or since the readmission if the decision is `readmitted`. */
  readonly ageRounds: number;
  /** The node is a *suspect* until it has had `probationRounds` good rounds in a row. */
  readonly probationRounds: number;
  readonly goodRounds: number;
  /** It has a meaning only for a suspect, except that `readmitted` also applies to a relapse. */
  readonly decision: Decision;
}

/** The last process of a node that has reported (restart-counts.ts). */
export interface NodeProcess {
  readonly nodeId: NodeId;
  readonly incarnation: number;
  /** The length of the series of restarts that has led to it. */
  readonly restarts: number;
  readonly ageRounds: number;
}

/** What the leader sends to all nodes. */
export interface ClusterHealth {
  readonly latencies: readonly NodeLatency[];
  readonly records: readonly HealthRecord[];
  readonly processes: readonly NodeProcess[];
}

export const NO_HEALTH: ClusterHealth = { latencies: [], records: [], processes: [] };

export function isSuspect({ goodRounds, probationRounds }: HealthRecord): boolean {
  return goodRounds < probationRounds;
}

export function isExcluded(record: HealthRecord): boolean {
  return isSuspect(record) && record.decision === 'excluded';
}
