/**
 * Changes that nobody is forced to: a node that is about to stop, or to be taken out of the cluster, leaves its groups, and a holder that is back takes its partition over
 * again from who acts for it. Both wait until the primary that loses a partition has let go of it, which it does once everything
 * that it has accepted is committed and answered; so no outcome is unknown, and clients wait no longer than it takes to make the next
 * primary known.
 *
 * Primaries are asked for few groups at a time ({@link maxConcurrentGroups}), in every reply to its heartbeats as long as the plan stands and no other has just been asked. It need not obey: it goes
 * on serving when it cannot finish soon, and nothing is withheld from it (unlike lease-ledger.ts). Letting go is answered by a new
 * epoch all the same (I4 c), with the planned change or, if the plan has been overtaken, without.
 */
import type { Incarnation, NodeId } from '../../base/ids.js';
import {
  type ClusterMap,
  type Group,
  type GroupMember,
  inSyncMember,
  type JoiningMember,
  shardPositionOf,
  primaryOf,
  sameMember,
} from '../map/cluster-map.js';
import { completeLearners } from '../map/complete-learners.js';
import { asksForNothing, type GroupEpoch } from '../leases/heartbeat.js';
import {
  asksToLeave,
  type HandOverRequest,
  hasLetGo,
  isGone,
  isQuiet,
  isSilent,
  isSucceededBy,
  lives,
  type Observations,
  primaryRoles,
  remains,
} from '../map/observations.js';

/** Whether that process life has said that it is about to stop, or its node is about to be taken out of the cluster. */
export function isLeaving(observed: Observations, member: GroupMember): boolean {
  return observed.removing.has(member.nodeId) || asksToLeave(observed, member);
}

/** Members that are leaving and may: k others remain, of whom none is leaving. */
export function leavingMembers(map: ClusterMap, group: Group, observed: Observations): readonly GroupMember[] {
  const leaving = group.inSync.filter((member) => isLeaving(observed, member) && !isGone(observed, member));
  if (leaving.length === 0) return leaving;
  return staying(group, observed).length >= map.k ? leaving : [];
}

/** Who has to let go before the learner can come in sync: who leads its partition meanwhile; undefined at a parity position. */
export function actingFor(group: Group, k: number, learner: JoiningMember): GroupMember | undefined {
  const position = shardPositionOf(group, learner.nodeId);
  return position < k ? primaryOf(group, position) : undefined;
}

/** What `member` is to let go of next, once it is drained. @param returns see {@link nextReturns}: the same for all members */
export function planHandOver(
  map: ClusterMap,
  observed: Observations,
  member: GroupMember,
  returns = nextReturns(map, observed),
): readonly GroupEpoch[] {
  const asked = returns.filter(({ acting }) => sameMember(acting, member)).map(({ group }) => group);
  const found = asked.length > 0 ? asked : nextToLeave(map, observed, member);
  return found.map(({ id: group, epoch }) => ({ group, epoch }));
}

/** Between changes of configurations and the next that nobody is in need of: several times as long as the pause that they cost. */
export const CALM_MS = 200;

/**
 * Whether configurations have stayed as they are for a moment. Each change costs its group a pause, and changes that are made together
 * make each other's pauses longer; the more so as a node that has just been started is slow at everything that it does for the first time.
 */
export function isCalm({ nowMs, epochsSinceMs }: Observations): boolean {
  return epochsSinceMs.every((sinceMs) => nowMs - sinceMs >= CALM_MS);
}

/** How many groups may change together though nobody is in need of it: so many have the n-th part of all keys. */
export function maxConcurrentGroups({ groups, k, m }: ClusterMap): number {
  return Math.max(1, Math.floor(groups.length / (k + m)));
}

/**
 * The groups of which primaries have just been asked to let go. Until they have, or have not obeyed within {@link CALM_MS}, no learner comes
 * in sync elsewhere and no other primary is asked for one that is back.
 */
export function groupsToBeLetGo(map: ClusterMap, observed: Observations): readonly Group[] {
  return askedWithin(CALM_MS, map, observed);
}

/**
 * The request that is to be remembered once this one has been made. One that is not obeyed gives others their turn for as long as it has
 * held them up, though it is made again with every heartbeat.
 */
export function rememberRequest(
  map: ClusterMap,
  observed: Observations,
  groups: readonly GroupEpoch[],
): HandOverRequest | undefined {
  const stands = askedWithin(2 * CALM_MS, map, observed).length > 0;
  return stands ? observed.asked : { groups, sinceMs: observed.nowMs };
}

function askedWithin(ms: number, { groups }: ClusterMap, { asked, nowMs }: Observations): readonly Group[] {
  if (asked === undefined || nowMs - asked.sinceMs >= ms) return [];
  return asked.groups.flatMap(({ group, epoch }) => {
    const found = groups[group];
    return found?.epoch === epoch ? [found] : [];
  });
}

export interface NextReturn {
  readonly group: Group;
  readonly acting: GroupMember;
}

/** Groups in which a learner could take a partition over now, and who leads it until then. Few at a time in the whole cluster. */
export function nextReturns(map: ClusterMap, observed: Observations): readonly NextReturn[] {
  const { k } = map;
  const begun = groupsToBeLetGo(map, observed);
  if (begun.length === 0 && !isCalm(observed)) return [];
  const returns: NextReturn[] = [];
  for (const group of begun.length === 0 ? map.groups : begun) {
    if (returns.length === maxConcurrentGroups(map)) break;
    const acting = completeLearners(group, k, observed)
      .map(({ learner }) => actingFor(group, k, learner))
      .find((found) => found !== undefined);
    if (acting !== undefined) returns.push({ group, acting });
  }
  return returns;
}

function nextToLeave(map: ClusterMap, observed: Observations, member: GroupMember): readonly Group[] {
  // While the leader is new, no primary may leave (I4 d): to let go would only mean to serve nobody.
  if (isQuiet(observed) || !isLeaving(observed, member)) return [];
  const left = map.groups.filter((group) =>
    leavingMembers(map, group, observed).some((other) => sameMember(other, member)),
  );
  // Where it is a backup it leaves first: clients should not have to wait for that as well.
  const isStillBackup = left.some((group) => primaryRoles(group, map.k, member) === 0);
  return isStillBackup ? [] : left.slice(0, maxConcurrentGroups(map));
}

/** Whether waiting will not get the leaving member out of all its groups: one would keep fewer than k, and nobody is on the way in. */
export function isLeaveRefused(map: ClusterMap, observed: Observations, member: GroupMember): boolean {
  if (!isLeaving(observed, member)) return false;
  return map.groups.some((group) => {
    const isIn = group.inSync.some((other) => sameMember(other, member));
    const coming = group.joining.filter((learner) => lives(observed, learner) && !isLeaving(observed, learner));
    const returning = group.holders.filter((nodeId) => isReturning(group, observed, nodeId));
    return isIn && staying(group, observed).length + coming.length + returning.length < map.k;
  });
}

/**
 * Whether a node that stops need not wait for others: they could not do without it, but are leaving as well. Where they are only away, as a
 * node is that an orchestrator restarts, it waits for them for a while.
 */
export function isStoppedWithOthers(map: ClusterMap, observed: Observations, member: GroupMember): boolean {
  if (!isLeaveRefused(map, observed, member)) return false;
  return map.groups.some(({ inSync }) => {
    const others = inSync.filter((other) => !sameMember(other, member));
    return (
      others.length < inSync.length && others.some((other) => isLeaving(observed, other) && !isGone(observed, other))
    );
  });
}

/** A holder whose new life heartbeats and has not begun to learn. */
function isReturning(group: Group, observed: Observations, nodeId: Group['holders'][number]): boolean {
  const node = observed.nodes.get(nodeId);
  if (node === undefined) return false;
  const life = { nodeId, incarnation: node.incarnation };
  if (isLeaving(observed, life) || !lives(observed, life)) return false;
  const known = inSyncMember(group, nodeId) ?? group.joining.find((learner) => learner.nodeId === nodeId);
  return known === undefined || isSucceededBy(observed, known);
}

function staying(group: Group, observed: Observations): readonly GroupMember[] {
  return group.inSync.filter((member) => remains(observed, member) && !isLeaving(observed, member));
}

/** Whether the learner's way is free: nobody has to let go, or whoever has to has. */
export function isHandedOver(group: Group, k: number, observed: Observations, learner: JoiningMember): boolean {
  const acting = actingFor(group, k, learner);
  return acting === undefined || hasLetGo(observed, group, acting);
}

/**
 * Which groups have to be looked at closely. In a large cluster nearly all are at rest: everybody is in sync, nobody learns, and no holder says
 * or does anything out of the ordinary. Nothing is due for these but what concerns the cluster as a whole. Pure.
 */
export function restlessGroups({ groups }: ClusterMap, observed: Observations): readonly Group[] {
  const resting = restingIncarnations(observed);
  return groups.filter(({ holders, inSync, joining, loss, former }) => {
    const isWhole = inSync.length === holders.length && joining.length === 0 && loss === 'none';
    return (
      !isWhole || former !== undefined || inSync.some(({ nodeId, incarnation }) => resting.get(nodeId) !== incarnation)
    );
  });
}

/** Process lives that heartbeat, ask for nothing, and have nothing asked of them. */
function restingIncarnations(observed: Observations): ReadonlyMap<NodeId, Incarnation> {
  const { nodes, members, removing, overdue, acceptedLosses, timings } = observed;
  const resting = new Map<NodeId, Incarnation>();
  if (acceptedLosses.length > 0) return resting;
  const known = new Set(members);
  for (const [nodeId, { incarnation, heartbeat }] of nodes) {
    const isToGo = removing.has(nodeId) || (known.size > 0 && !known.has(nodeId));
    if (!isToGo && !isSilent(observed, nodeId) && asksForNothing(heartbeat)) resting.set(nodeId, incarnation);
  }
  for (const { member } of overdue) resting.delete(member.nodeId);
  for (const [nodeId, { heartbeat }] of nodes) {
    for (const { nodeId: peer, ageMs } of heartbeat.unacknowledged) {
      if (ageMs <= timings.linkTimeoutMs) continue;
      resting.delete(nodeId);
      resting.delete(peer);
    }
  }
  return resting;
}
