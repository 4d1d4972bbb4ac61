/**
 * This module plans graceful handovers, the changes that no failure forces: a node that is about to stop or be removed
 * from the cluster leaves its groups, and a holder that has returned takes its partition back from the acting primary.
 * Both wait until the outgoing primary has relinquished the partition, which it does once everything that it has
 * accepted is committed and answered. No outcome is therefore unknown, and clients wait only as long as it takes to
 * announce the next primary.
 *
 * Primaries are asked for a few groups at a time ({@link maxConcurrentGroups}). The request is repeated in every
 * heartbeat reply as long as the plan stands and no other primary has just been asked. A primary need not comply: it
 * keeps serving if it cannot finish soon, and no lease is withheld (unlike in lease-ledger.ts). Relinquishing a group
 * always leads to a new epoch (I4 c), with the planned change or, if the plan has been superseded, without it.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';
import { hasNoRequests, type GroupEpoch } from '../leases/heartbeat.js';
import {
  type ClusterMap,
  type Group,
  type GroupMember,
  groupOf,
  inSyncMember,
  type JoiningMember,
  kOf,
  primaryOf,
  sameMember,
  shardPositionOf,
} from '../map/cluster-map.js';
import { completeLearners } from '../map/complete-learners.js';
import {
  requestsLeave,
  type HandOverRequest,
  hasRelinquished,
  isGone,
  isInGracePeriod,
  isSilent,
  isSucceededBy,
  isMemberAlive,
  type Observations,
  primaryRoles,
  remains,
  exclusionOf,
  hasSuspectCopy,
} from '../map/observations.js';

/**
 * Returns whether that incarnation has reported that it is about to stop, is excluded (I92), or its node is about to be
 * removed from the cluster.
 */
export function isLeaving(observed: Observations, member: GroupMember): boolean {
  return (
    observed.removing.has(member.nodeId) ||
    requestsLeave(observed, member) ||
    exclusionOf(observed, member) !== undefined
  );
}

/** Returns the members that are leaving or have a suspect copy, provided that k others stay, or k + 1 for an exclusion. */
export function leavingMembers(map: ClusterMap, group: Group, observed: Observations): readonly GroupMember[] {
  const leaving = group.inSync.filter((member) => leaves(observed, group, member) && !isGone(observed, member));
  if (leaving.length === 0) return leaving;
  // A member that a new leader has not heard yet may be the dead predecessor.
  const heard = staying(group, observed).filter((member) => isMemberAlive(observed, member));
  const isOptional = (member: GroupMember): boolean =>
    exclusionOf(observed, member) !== undefined &&
    !requestsLeave(observed, member) &&
    !hasSuspectCopy(observed, group, member);
  return leaving.filter((member) => heard.length >= kOf(group) + Number(isOptional(member)));
}

/** The time that an excluded node gets for its graceful handovers. */
const HAND_OVER_MS = 2_000;

/** Returns the excluded members that are too slow even to hand the group over, so that their leases must be revoked. */
export function overdueExclusions(map: ClusterMap, group: Group, observed: Observations): readonly GroupMember[] {
  return leavingMembers(map, group, observed).filter(
    (member) => observed.nowMs - (exclusionOf(observed, member)?.sinceMs ?? Infinity) >= HAND_OVER_MS,
  );
}

/**
 * Returns the acting primary that must hand over before the learner can be promoted, or undefined for a parity
 * position.
 */
export function actingFor(group: Group, k: number, learner: JoiningMember): GroupMember | undefined {
  const position = shardPositionOf(group, learner.nodeId);
  return position < k ? primaryOf(group, position) : undefined;
}

/**
 * Returns the groups that `member` must hand over next, once it has drained its requests.
 * @param returns The result of {@link nextFailbacks}, which is the same for all members.
 */
export function planHandOver(
  map: ClusterMap,
  observed: Observations,
  member: GroupMember,
  returns = nextFailbacks(map, observed),
): readonly GroupEpoch[] {
  const requested = returns.filter(({ acting }) => sameMember(acting, member)).map(({ group }) => group);
  const found = requested.length > 0 ? requested : nextToLeave(map, observed, member);
  return found.map(({ id: group, epoch }) => ({ group, epoch }));
}

/**
 * The delay between a configuration change and the next non-urgent one. It is several times the pause that a change
 * causes.
 */
export const STABLE_MS = 200;

/**
 * Returns whether no configuration has changed for a moment. Each change pauses its group, and concurrent changes
 * prolong each other's pauses, especially because a newly started node is slow at everything that it does for the first
 * time.
 */
export function isQuiescent({ nowMs, epochsSinceMs }: Observations): boolean {
  return epochsSinceMs.every((sinceMs) => nowMs - sinceMs >= STABLE_MS);
}

/** Returns how many groups may undergo non-urgent changes at the same time. That many groups hold 1/n of all keys. */
export function maxConcurrentGroups({ groups, k, m }: ClusterMap): number {
  return Math.max(1, Math.floor(groups.length / (k + m)));
}

/**
 * Returns the groups that primaries have just been asked to hand over. Until they have done so, or have not complied
 * within {@link STABLE_MS}, no learner is promoted elsewhere and no other primary is asked to hand over to a returning
 * holder.
 */
export function groupsToRelease(map: ClusterMap, observed: Observations): readonly Group[] {
  return requestedWithin(STABLE_MS, map, observed);
}

/**
 * Returns the request to remember after this one has been made. A request that is not obeyed yields to others for as
 * long as it has delayed them, although it is repeated with every heartbeat.
 */
export function recordRequest(
  map: ClusterMap,
  observed: Observations,
  groups: readonly GroupEpoch[],
): HandOverRequest | undefined {
  const stands = requestedWithin(2 * STABLE_MS, map, observed).length > 0;
  return stands ? observed.handOverRequest : { groups, sinceMs: observed.nowMs };
}

function requestedWithin(
  ms: number,
  { groups }: ClusterMap,
  { handOverRequest, nowMs }: Observations,
): readonly Group[] {
  if (handOverRequest === undefined || nowMs - handOverRequest.sinceMs >= ms) return [];
  return handOverRequest.groups.flatMap(({ group, epoch }) => {
    const found = groupOf({ groups }, group);
    return found?.epoch === epoch ? [found] : [];
  });
}

export interface Failback {
  readonly group: Group;
  readonly acting: GroupMember;
}

/**
 * Returns the groups in which a learner could take over a partition now, each with its acting primary. It returns only
 * a few at a time for the whole cluster.
 */
export function nextFailbacks(map: ClusterMap, observed: Observations): readonly Failback[] {
  const started = groupsToRelease(map, observed);
  if (started.length === 0 && !isQuiescent(observed)) return [];
  const returns: Failback[] = [];
  for (const group of started.length === 0 ? map.groups : started) {
    if (returns.length === maxConcurrentGroups(map)) break;
    const k = kOf(group);
    const acting = completeLearners(group, k, observed)
      .map(({ learner }) => actingFor(group, k, learner))
      .find((found) => found !== undefined);
    if (acting !== undefined) returns.push({ group, acting });
  }
  return returns;
}

function nextToLeave(map: ClusterMap, observed: Observations, member: GroupMember): readonly Group[] {
  // No primary may leave while the leader is new (I4 d), so releasing a partition would only make it unavailable.
  const isSuspect = observed.suspects?.some((copy) => sameMember(copy, member)) === true;
  if (isInGracePeriod(observed) || !(isSuspect || isLeaving(observed, member))) return [];
  const left = map.groups.filter((group) =>
    leavingMembers(map, group, observed).some((other) => sameMember(other, member)),
  );
  // Each handover of a slow node takes long, and clients wait for that node anyway.
  if (isSuspect || exclusionOf(observed, member) !== undefined)
    return left.filter((group) => primaryRoles(group, kOf(group), member) > 0);
  // The node first leaves the groups in which it is a replica, so that clients do not wait for that too.
  const isStillReplica = left.some((group) => primaryRoles(group, kOf(group), member) === 0);
  return isStillReplica ? [] : left.slice(0, maxConcurrentGroups(map));
}

/**
 * Returns whether the leaving member cannot get out of all its groups by waiting, because one would keep fewer than k
 * members and no node is about to join it.
 */
export function isLeaveRefused(map: ClusterMap, observed: Observations, member: GroupMember): boolean {
  if (!isLeaving(observed, member)) return false;
  return map.groups.some((group) => {
    const isIn = group.inSync.some((other) => sameMember(other, member));
    const joining = group.joining.filter(
      (learner) => isMemberAlive(observed, learner) && !isLeaving(observed, learner),
    );
    const returning = group.holders.filter((nodeId) => isReturning(group, observed, nodeId));
    return isIn && staying(group, observed).length + joining.length + returning.length < kOf(group);
  });
}

/**
 * Returns whether a stopping node need not wait for the others, because they cannot do without it but are leaving too.
 * If they are only down, as when an orchestrator restarts a node, it waits for them for a while.
 */
export function isStoppedWithOthers(map: ClusterMap, observed: Observations, member: GroupMember): boolean {
  if (exclusionOf(observed, member) !== undefined || !isLeaveRefused(map, observed, member)) return false;
  return map.groups.some(({ inSync }) => {
    const others = inSync.filter((other) => !sameMember(other, member));
    return (
      others.length < inSync.length && others.some((other) => isLeaving(observed, other) && !isGone(observed, other))
    );
  });
}

/** Returns whether a holder's new incarnation sends heartbeats but has not started to learn. */
function isReturning(group: Group, observed: Observations, nodeId: Group['holders'][number]): boolean {
  const node = observed.nodes.get(nodeId);
  if (node === undefined) return false;
  const member = { nodeId, incarnation: node.incarnation };
  if (isLeaving(observed, member) || !isMemberAlive(observed, member)) return false;
  const known = inSyncMember(group, nodeId) ?? group.joining.find((learner) => learner.nodeId === nodeId);
  return known === undefined || isSucceededBy(observed, known);
}

function staying(group: Group, observed: Observations): readonly GroupMember[] {
  return group.inSync.filter((member) => remains(observed, member) && !leaves(observed, group, member));
}

function leaves(observed: Observations, group: Group, member: GroupMember): boolean {
  return isLeaving(observed, member) || hasSuspectCopy(observed, group, member);
}

/** Returns whether the learner needs no handover, or its acting primary has completed it. */
export function isHandedOver(group: Group, k: number, observed: Observations, learner: JoiningMember): boolean {
  const acting = actingFor(group, k, learner);
  return acting === undefined || hasRelinquished(observed, group, acting);
}

/**
 * Returns the groups that need close examination. In a large cluster nearly all groups are idle: every holder is in
 * sync, there is no learner, and no holder reports or does anything unusual. Only cluster-wide changes can be due for
 * those. The function is pure.
 */
export function unsettledGroups({ groups }: ClusterMap, observed: Observations): readonly Group[] {
  const idle = idleIncarnations(observed);
  return groups.filter(({ holders, inSync, joining, loss, former }) => {
    const isWhole = inSync.length === holders.length && joining.length === 0 && loss === 'none';
    return (
      !isWhole || former !== undefined || inSync.some(({ nodeId, incarnation }) => idle.get(nodeId) !== incarnation)
    );
  });
}

/** Returns the incarnations that send heartbeats, request nothing, and have no request pending against them. */
function idleIncarnations(observed: Observations): ReadonlyMap<NodeId, Incarnation> {
  const { nodes, members, removing, excluded, overdue, acceptedLosses, timings } = observed;
  const idle = new Map<NodeId, Incarnation>();
  if (acceptedLosses.length > 0) return idle;
  const known = new Set(members);
  for (const [nodeId, { incarnation, heartbeat }] of nodes) {
    const isBeingRemoved = removing.has(nodeId) || excluded.has(nodeId) || (known.size > 0 && !known.has(nodeId));
    if (!isBeingRemoved && !isSilent(observed, nodeId) && hasNoRequests(heartbeat)) idle.set(nodeId, incarnation);
  }
  for (const { member } of overdue) idle.delete(member.nodeId);
  for (const { nodeId, incarnation } of observed.suspects ?? [])
    if (idle.get(nodeId) === incarnation) idle.delete(nodeId);
  for (const [nodeId, { heartbeat, disconnections = [] }] of nodes) {
    const late = heartbeat.unacknowledged.filter(({ ageMs }) => ageMs > timings.linkTimeoutMs);
    for (const { nodeId: peer } of [...late, ...disconnections]) {
      idle.delete(nodeId);
      idle.delete(peer);
    }
  }
  return idle;
}
