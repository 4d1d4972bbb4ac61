/**
 * This module defines what the Raft leader has observed when it plans a map change (map-planner.ts), and the predicates
 * that follow directly from it.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';
import type { Code } from '../code-layout.js';
import type { Dictionary } from '../dictionaries/dictionary-id.js';
import type { HealthRecord } from '../health/node-health.js';
import { quietAfterElectionMs, type EccTimings } from '../leases/ecc-timings.js';
import type { GroupEpoch, Heartbeat } from '../leases/heartbeat.js';
import { leaseEndMs, type Lease, type ReleaseRequest } from '../leases/lease-ledger.js';
import type { LossPolicy } from '../loss/losses.js';
import type { WorkerLocations } from '../membership/machines.js';
import type { UsableBytes } from '../placement/layout.js';
import { primaryOf, restartGraceMs, sameMember, type ClusterMap, type Group, type GroupMember } from './cluster-map.js';
import { isSuspect, type SuspectCopy } from '../containment/suspect-copies.js';

export interface NodeObservation {
  /** The newest incarnation that has sent a heartbeat. */
  readonly incarnation: Incarnation;
  readonly heartbeat: Heartbeat;
  /** When this leader first heard from that incarnation. */
  readonly sinceMs: number;
  readonly lastHeardMs: number;
  /** The timeout for this node: heartbeatTimeoutMs, or more if it has been late (base/adaptive-timeout.ts). */
  readonly silenceLimitMs: number;
  /** The live peers to which the node has no connection, or undefined if there are none (disconnections.ts). */
  readonly disconnections?: readonly Disconnection[] | undefined;
}

export interface Disconnection extends GroupMember {
  readonly sinceMs: number;
}

/** An incarnation that must leave its groups and stay out, because it is slow or on probation (I92). */
export interface Exclusion extends Pick<HealthRecord, 'incarnation' | 'cause'> {
  readonly sinceMs: number;
}

/** Identifies the last loss of a group. */
export interface LossId {
  readonly group: number;
  readonly lossGeneration: number;
}

/** An operator's decision about a lost group. */
export interface AcceptedLoss extends GroupEpoch {
  /** The join indexes of the copies to roll back to (I62). Without any, orphaned partitions restart empty. */
  readonly rollBackTo?: readonly number[];
}

/** The groups that primaries have been asked to hand over together, so that planned changes can be made. */
export interface HandOverRequest {
  readonly groups: readonly GroupEpoch[];
  readonly sinceMs: number;
}

export interface Observations {
  readonly nowMs: number;
  /** When this node became the leader. Nodes that it has not heard from since count as heard at that time. */
  readonly leaderSinceMs: number;
  /**
   * When the leader's own last stall ended, counting only stalls long enough that heartbeats may still be queued for
   * it.
   */
  readonly awakeSinceMs: number;
  /** If the leader is late, later heartbeats may be waiting in its sockets, so silence counts only up to here (I169). */
  readonly heardUntilMs?: number;
  /** The timeout for nodes that this leader has not heard from yet. */
  readonly firstSilenceLimitMs: number;
  /** The nodes that have sent a heartbeat to this leader. */
  readonly nodes: ReadonlyMap<NodeId, NodeObservation>;
  /** For each group in the order of the map, when this leader first saw it in its current epoch. */
  readonly epochsSinceMs: readonly number[];
  /** When this leader first saw the reshape at its current step. */
  readonly reshapeStepSinceMs?: number | undefined;
  /** The Raft index of the last map change, or 0 if this leader has seen none. */
  readonly mapIndex: number;
  readonly leases: readonly Lease[];
  readonly overdue: readonly ReleaseRequest[];
  readonly timings: EccTimings;
  /** The latest handover request, or undefined before the first. */
  readonly handOverRequest: HandOverRequest | undefined;
  /** The code and the number per node of the groups to be created. */
  readonly code: Code;
  readonly groupsPerNode: number;
  /** Whether the operator has named no code, so that the zones of the founders may call for another. */
  readonly isCodeDefault?: boolean | undefined;
  readonly usableBytes: UsableBytes;
  /** The nodes that belong to the cluster. Any other node that a group still names was permanently removed. */
  readonly members: readonly NodeId[];
  /** The members that are workers, as far as this node has seen their handshakes. */
  readonly workers?: WorkerLocations | undefined;
  /** The compression dictionaries in the Raft log. By default there are none. */
  readonly dictionaries?: readonly Dictionary[] | undefined;
  /** How long a node may be silent before its shard positions are reassigned; 0 means forever. */
  readonly replaceAfterMs: number;
  /** The planned restarts in the map, which extend that time. */
  readonly restarts?: ClusterMap['restarts'];
  /** The weights by the memory that positions have used for long. By default the present sizes count as lasting. */
  readonly lastingWeightOf?: (group: number, position: number) => number;
  /** For each node, the time until which no shard position moves there. */
  readonly movesBlockedUntilMs: ReadonlyMap<NodeId, number>;
  /** The nodes that are being drained so that they can be removed from the cluster. */
  readonly draining: ReadonlySet<NodeId>;
  /** The nodes that are about to be removed from the cluster. They leave their groups first. */
  readonly removing: ReadonlySet<NodeId>;
  readonly excluded: ReadonlyMap<NodeId, Exclusion>;
  /** The copies that internal errors have made suspect (I165). By default there are none. */
  readonly suspects?: readonly SuspectCopy[] | undefined;
  /** The policy for lost groups, and the groups and epochs whose loss an operator has accepted. */
  readonly lossPolicy: LossPolicy;
  readonly acceptedLosses: readonly AcceptedLoss[];
  /** The losses that an operator has acknowledged. */
  readonly acknowledgedLosses: readonly LossId[];
}

export function isAlive(observed: Observations, nodeId: NodeId): boolean {
  return observed.nodes.has(nodeId) && !isSilent(observed, nodeId);
}

/** Returns whether the node has been silent for so long that it counts as dead. */
export function isSilent(observed: Observations, nodeId: NodeId): boolean {
  const { silenceLimitMs } = observed.nodes.get(nodeId) ?? { silenceLimitMs: observed.firstSilenceLimitMs };
  const unreadMs = Math.max(0, observed.nowMs - (observed.heardUntilMs ?? Infinity));
  return silentMs(observed, nodeId) - unreadMs >= silenceLimitMs;
}

/**
 * Returns whether the node has been silent or excluded for so long that its shard positions can be reassigned (I15). A
 * new leader restarts the count, and so does one that was stalled.
 */
export function isPresumedDead(observed: Observations, nodeId: NodeId): boolean {
  const { replaceAfterMs, nowMs, awakeSinceMs } = observed;
  if (replaceAfterMs === 0) return false;
  const excludedMs = nowMs - (observed.excluded.get(nodeId)?.sinceMs ?? nowMs);
  const absentMs = Math.max(excludedMs, isSilent(observed, nodeId) ? silentMs(observed, nodeId) : 0);
  return Math.min(absentMs, nowMs - awakeSinceMs) >= replaceAfterMs + restartGraceMs(observed, nodeId);
}

export function exclusionOf({ excluded }: Observations, { nodeId, incarnation }: GroupMember): Exclusion | undefined {
  const exclusion = excluded.get(nodeId);
  return exclusion?.incarnation === incarnation ? exclusion : undefined;
}

export function silentMs({ nodes, nowMs, leaderSinceMs }: Observations, nodeId: NodeId): number {
  return nowMs - (nodes.get(nodeId)?.lastHeardMs ?? leaderSinceMs);
}

/** Returns whether that incarnation sends heartbeats. */
export function isMemberAlive(observed: Observations, { nodeId, incarnation }: GroupMember): boolean {
  return isAlive(observed, nodeId) && observed.nodes.get(nodeId)?.incarnation === incarnation;
}

/** Returns whether a newer incarnation of the node has sent a heartbeat, which means that this one has exited. */
export function isSucceededBy(observed: Observations, { nodeId, incarnation }: GroupMember): boolean {
  const node = observed.nodes.get(nodeId);
  return node !== undefined && node.incarnation !== incarnation;
}

/** Returns whether that incarnation has been superseded or has been silent for too long. */
export function isGone(observed: Observations, member: GroupMember): boolean {
  return isSucceededBy(observed, member) || isSilent(observed, member.nodeId);
}

/**
 * Returns whether that incarnation has asked to be removed from its groups, because it is about to shut down or its
 * disk has failed.
 */
export function requestsLeave({ nodes }: Observations, { nodeId, incarnation }: GroupMember): boolean {
  const node = nodes.get(nodeId);
  return node?.incarnation === incarnation && node.heartbeat.leaving;
}

/** Returns whether that incarnation has a suspect copy in the group, and must leave it and stay out until it has none. */
export function hasSuspectCopy({ suspects }: Observations, group: Group, member: GroupMember): boolean {
  return suspects !== undefined && isSuspect(suspects, group, member);
}

/**
 * Returns whether the group can count on the member when another one leaves. When nodes stop together, none is removed,
 * so that each one's disk still counts.
 */
export function remains(observed: Observations, member: GroupMember): boolean {
  return !isGone(observed, member) && observed.nodes.get(member.nodeId)?.heartbeat.halting !== true;
}

/**
 * Returns whether `member` was heard well after `dead` fell silent. When nodes die together, none is removed, so that
 * their journals still count.
 */
export function hasOutlived(observed: Observations, member: GroupMember, dead: GroupMember): boolean {
  // A new leader counts a node's silence from its own election, which proves nothing here.
  if (!observed.nodes.has(member.nodeId)) return false;
  const { heartbeatTimeoutMs } = observed.timings;
  const deadMs = Math.max(silentMs(observed, dead.nodeId), heartbeatTimeoutMs);
  return deadMs - silentMs(observed, member.nodeId) >= heartbeatTimeoutMs / 2;
}

/**
 * Returns whether the node was removed from the cluster, although its last heartbeats may still be fresh. A leader is
 * always a member, so an empty member list is one that is not known yet.
 */
export function isRemoved({ members }: Observations, nodeId: NodeId): boolean {
  return members.length > 0 && !members.includes(nodeId);
}

/** Returns the number of the group's partitions for which the member is primary. */
export function primaryRoles(group: Group, k: number, member: GroupMember): number {
  let roles = 0;
  for (let position = 0; position < k; position++) {
    const primary = primaryOf(group, position);
    if (primary !== undefined && sameMember(primary, member)) roles++;
  }
  return roles;
}

/** Returns whether the member's main thread has relinquished the group in its current epoch. */
export function hasRelinquished(observed: Observations, group: Group, member: GroupMember): boolean {
  const node = observed.nodes.get(member.nodeId);
  if (node?.incarnation !== member.incarnation) return false;
  return node.heartbeat.letGo.some(({ group: id, epoch }) => id === group.id && epoch === group.epoch);
}

/** Returns whether this node became the leader so recently that its predecessor's leases may still be valid (I4(d)). */
export function isInGracePeriod({ nowMs, leaderSinceMs, timings }: Observations): boolean {
  return nowMs - leaderSinceMs < quietAfterElectionMs(timings);
}

/**
 * Returns whether every lease of that incarnation for the group has expired by the leader's count, including those from
 * the previous leader (I4 d).
 */
export function hasLeaseExpired(observed: Observations, { id }: Group, member: GroupMember): boolean {
  const { leases, nowMs } = observed;
  return (
    !isInGracePeriod(observed) &&
    !leases.some((lease) => sameMember(lease.member, member) && leaseEndMs(lease, id) > nowMs)
  );
}

/** Returns whether the member may leave the group now (I4(c) and (d)). A replica may leave immediately. */
export function mayLeave(observed: Observations, group: Group, k: number, member: GroupMember): boolean {
  if (primaryRoles(group, k, member) === 0) return true;
  return (
    !isInGracePeriod(observed) && (hasLeaseExpired(observed, group, member) || hasRelinquished(observed, group, member))
  );
}
