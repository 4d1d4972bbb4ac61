/** What the Raft leader has observed when it plans a change of the map (map-planner.ts), and what follows from that directly. */
import type { Incarnation, NodeId } from '../../base/ids.js';
import { primaryOf, sameMember, type Group, type GroupMember } from './cluster-map.js';
import type { Code } from '../code-layout.js';
import { quietAfterElectionMs, type EccTimings } from '../leases/ecc-timings.js';
import type { GroupEpoch, Heartbeat } from '../leases/heartbeat.js';
import { leaseEndMs, type Lease, type LetGoRequest } from '../leases/lease-ledger.js';
import type { LossPolicy } from '../loss/losses.js';

export interface NodeObservation {
  /** Of the newest process life that has heartbeat. */
  readonly incarnation: Incarnation;
  readonly heartbeat: Heartbeat;
  /** When this leader heard that life first. */
  readonly sinceMs: number;
  readonly lastHeardMs: number;
  /** How long a silence of this node is borne: heartbeatTimeoutMs, or more where it has been late (base/adaptive-timeout.ts). */
  readonly silenceLimitMs: number;
}

/** The last loss of a group. */
export interface LossName {
  readonly group: number;
  readonly lossGeneration: number;
}

/** What primaries have been asked to let go of together, so that planned changes can be made. */
export interface HandOverRequest {
  readonly groups: readonly GroupEpoch[];
  readonly sinceMs: number;
}

export interface Observations {
  readonly nowMs: number;
  /** Since when this node leads; nodes not heard since count as heard then. */
  readonly leadsSinceMs: number;
  /** Since when it has not been held up itself for so long that heartbeats may still wait for it. */
  readonly awakeSinceMs: number;
  /** How long those are waited for. */
  readonly firstSilenceLimitMs: number;
  /** Nodes that have heartbeat since then. */
  readonly nodes: ReadonlyMap<NodeId, NodeObservation>;
  /** By group: since when this leader has seen it in its present epoch. */
  readonly epochsSinceMs: readonly number[];
  /** Raft index of the last change of the map; 0 if this leader has seen none. */
  readonly mapIndex: number;
  readonly leases: readonly Lease[];
  readonly overdue: readonly LetGoRequest[];
  readonly timings: EccTimings;
  /** The last that was asked for; undefined before the first. */
  readonly asked: HandOverRequest | undefined;
  /** Of the groups that are to be created. */
  readonly code: Code;
  readonly groupsPerNode: number;
  /** Nodes that belong to the cluster. Another one that a group still names was removed for good. */
  readonly members: readonly NodeId[];
  /** Of the forms and rules that all nodes know (cluster-version.ts). */
  readonly clusterVersion: number;
  /** How long a node is silent until its places go to others; 0: for ever. */
  readonly replaceAfterMs: number;
  /** By node, until when no place moves there. */
  readonly movesBarredUntilMs: ReadonlyMap<NodeId, number>;
  /** Nodes whose places move to others, so that they can be taken out of the cluster. */
  readonly emptying: ReadonlySet<NodeId>;
  /** Nodes that are about to be taken out of the cluster: they leave their groups first. */
  readonly removing: ReadonlySet<NodeId>;
  /** What happens to a group that is lost; of these groups, in these epochs, a person has said so. */
  readonly lossPolicy: LossPolicy;
  readonly acceptedLosses: readonly GroupEpoch[];
  /** Losses that somebody has taken note of. */
  readonly acknowledgedLosses: readonly LossName[];
}

export function isAlive(observed: Observations, nodeId: NodeId): boolean {
  return observed.nodes.has(nodeId) && !isSilent(observed, nodeId);
}

/** Whether nothing has been heard of the node for so long that it counts as dead. */
export function isSilent(observed: Observations, nodeId: NodeId): boolean {
  const { silenceLimitMs } = observed.nodes.get(nodeId) ?? { silenceLimitMs: observed.firstSilenceLimitMs };
  return silentMs(observed, nodeId) >= silenceLimitMs;
}

/** I15: whether the node is silent for so long that its places are free. A new leader counts anew, and so does one that was held up. */
export function isGivenUp(observed: Observations, nodeId: NodeId): boolean {
  const { replaceAfterMs, nowMs, awakeSinceMs } = observed;
  if (replaceAfterMs === 0 || !isSilent(observed, nodeId)) return false;
  return Math.min(silentMs(observed, nodeId), nowMs - awakeSinceMs) >= replaceAfterMs;
}

function silentMs({ nodes, nowMs, leadsSinceMs }: Observations, nodeId: NodeId): number {
  return nowMs - (nodes.get(nodeId)?.lastHeardMs ?? leadsSinceMs);
}

/** Whether that process life heartbeats. */
export function lives(observed: Observations, { nodeId, incarnation }: GroupMember): boolean {
  return isAlive(observed, nodeId) && observed.nodes.get(nodeId)?.incarnation === incarnation;
}

/** Whether a newer process life of the node has heartbeat: this one is over. */
export function isSucceededBy(observed: Observations, { nodeId, incarnation }: GroupMember): boolean {
  const node = observed.nodes.get(nodeId);
  return node !== undefined && node.incarnation !== incarnation;
}

/** Whether that process life is over, or silent for too long. */
export function isGone(observed: Observations, member: GroupMember): boolean {
  return isSucceededBy(observed, member) || isSilent(observed, member.nodeId);
}

/** Whether that life has asked to be taken out of its groups, because it is about to shut down or its disk has failed. */
export function asksToLeave({ nodes }: Observations, { nodeId, incarnation }: GroupMember): boolean {
  const node = nodes.get(nodeId);
  return node?.incarnation === incarnation && node.heartbeat.leaving;
}

/** Whether the group can count on the member when another one leaves. Of nodes that stop together none is taken out: its disk is to count. */
export function remains(observed: Observations, member: GroupMember): boolean {
  return !isGone(observed, member) && observed.nodes.get(member.nodeId)?.heartbeat.halting !== true;
}

/** Whether it was heard well after the end of the other. Of nodes that die together none is taken out: their journals are to count. */
export function hasOutlived(observed: Observations, member: GroupMember, gone: GroupMember): boolean {
  // A new leader counts the silence of a node that it has not heard from its own election, which says nothing here.
  if (!observed.nodes.has(member.nodeId)) return false;
  const { heartbeatTimeoutMs } = observed.timings;
  const goneMs = Math.max(silentMs(observed, gone.nodeId), heartbeatTimeoutMs);
  return goneMs - silentMs(observed, member.nodeId) >= heartbeatTimeoutMs / 2;
}

/** Its last heartbeats may still be fresh. Nobody leads without being a member: an empty list is one that is not known yet. */
export function isTakenOut({ members }: Observations, nodeId: NodeId): boolean {
  return members.length > 0 && !members.includes(nodeId);
}

/** In how many partitions of the group the member is primary. */
export function primaryRoles(group: Group, k: number, member: GroupMember): number {
  let roles = 0;
  for (let position = 0; position < k; position++) {
    const primary = primaryOf(group, position);
    if (primary !== undefined && sameMember(primary, member)) roles++;
  }
  return roles;
}

/** Whether the main thread of the member has let go of the group in its present epoch. */
export function hasLetGo(observed: Observations, group: Group, member: GroupMember): boolean {
  const node = observed.nodes.get(member.nodeId);
  if (node?.incarnation !== member.incarnation) return false;
  return node.heartbeat.letGo.some(({ group: id, epoch }) => id === group.id && epoch === group.epoch);
}

/** I4(d): whether this node leads for so short a time that leases of the leader before may run. */
export function isQuiet({ nowMs, leadsSinceMs, timings }: Observations): boolean {
  return nowMs - leadsSinceMs < quietAfterElectionMs(timings);
}

/** Whether the leader counts no lease of that process life for that group any more, those of the leader before included (I4 d). */
export function leaseIsOver(observed: Observations, { id }: Group, member: GroupMember): boolean {
  const { leases, nowMs } = observed;
  return (
    !isQuiet(observed) && !leases.some((lease) => sameMember(lease.member, member) && leaseEndMs(lease, id) > nowMs)
  );
}

/** I4(c) and (d): whether the member may leave the group now. A backup may at once. */
export function mayLeave(observed: Observations, group: Group, k: number, member: GroupMember): boolean {
  if (primaryRoles(group, k, member) === 0) return true;
  return !isQuiet(observed) && (leaseIsOver(observed, group, member) || hasLetGo(observed, group, member));
}
