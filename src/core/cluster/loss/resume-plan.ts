/**
 * This module decides which process resumes the incarnation of a stopped one (docs/internals/persistence.md, I29). It
 * is pure: its inputs are the map and the Raft leader's observations.
 *
 * The *successor* of a member is a newer incarnation of its node that has read from disk everything that the member
 * held of the group when it exited. To the other nodes, the member appears to have only paused. A successor gives up
 * its file when it is admitted, so it is admitted only when that is useful.
 *
 * If there are too few successors but there are journals that lack the latest writes, the group rolls back to those
 * journals (I32). Members that stayed alive are ahead of them and leave.
 */
import {
  type ClusterMap,
  departedMembers,
  type Group,
  type GroupMember,
  kOf,
  neededMembers,
  primaryOf,
  restartGraceMs,
  shardPositionOf,
} from '../map/cluster-map.js';
import { hasEnoughInSync, departedThatMayReturn, formerAfter } from '../map/former-members.js';
import type { MapCommand, Succession } from '../map/map-commands.js';
import {
  isAlive,
  isSucceededBy,
  isRemoved,
  hasLeaseExpired,
  isMemberAlive,
  mayLeave,
  type Observations,
} from '../map/observations.js';
import { isUndoDue, unavailabilityOf } from './loss-plan.js';
import {
  successorOf,
  journalsToRollBackTo,
  runningIncarnationOf,
  staleMembers,
  awaitingDictionaries,
} from './saved-copies.js';

/**
 * How long the other nodes are awaited after the last successor, in multiples of the heartbeat timeout. A node that
 * came later would have to resync.
 */
const RESUME_WAIT_TIMEOUTS = 10;
/**
 * Large nodes finish loading further apart, so this share of a missing node's grace period is added (I144). It is
 * small, because the group does not serve meanwhile.
 */
const RESUME_WAIT_GRACE_SHARE = 1 / 32;

export function planResume(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const successions = dueSuccessions(map, group, observed);
  if (successions.length === 0 || awaitingDictionaries(observed, group).length > 0) return undefined;
  // A stale member leaves first: successors that have resumed no longer report the copies that show it to be stale.
  const [stale] = group.inSync.length > kOf(group) ? staleMembers(observed, group) : [];
  if (stale !== undefined) {
    const canLeave = mayLeave(observed, group, kOf(group), stale);
    return canLeave ? { type: 'remove', group: group.id, epoch: group.epoch, member: stale } : undefined;
  }
  const mayStillServe = displacedBy(successions, group, kOf(group)).some(
    (acting) => !mayLeave(observed, group, kOf(group), acting),
  );
  if (mayStillServe) return undefined;
  const former = formerAfter(group, observed, successions);
  const changesList = former.length > 0 || group.former !== undefined;
  return { type: 'resume', group: group.id, epoch: group.epoch, successions, ...(changesList && { former }) };
}

/**
 * Returns the acting primaries that must relinquish their partitions before departed members can return to them (I35
 * d).
 */
export function primariesToDisplace(map: ClusterMap, group: Group, observed: Observations): readonly GroupMember[] {
  return group.former === undefined ? [] : displacedBy(dueSuccessions(map, group, observed), group, kOf(group));
}

/** Plans the rollback of a group for which `isUndoDue` holds. */
export function planUndo(group: Group, observed: Observations): MapCommand | undefined {
  if (awaitingDictionaries(observed, group).length > 0) return undefined;
  const k = kOf(group);
  const successions = journalsToRollBackTo(observed, group, k).flatMap((member) => {
    const successor = runningIncarnationOf(observed, member);
    return successor === undefined ? [] : [{ member, successor }];
  });
  const mayStillServe = group.inSync.some((member) => !mayLeave(observed, group, k, member));
  if (mayStillServe || mayMoreArrive(successions, observed)) return undefined;
  return { type: 'undo', group: group.id, epoch: group.epoch, successions };
}

/**
 * Returns whether a cold start must not empty the group: enough saved copies exist or may still return, its journals
 * can be rolled back, or an operator must decide whether to use stale copies.
 */
export function mayResumeFromDisks(group: Group, k: number, observed: Observations): boolean {
  const copies = successionsOf(group.inSync, group, observed).length + departedThatMayReturn(group, observed).length;
  return copies >= neededMembers(group, k) || isUndoDue(group, k, observed) || staleMembers(observed, group).length > 0;
}

function dueSuccessions(map: ClusterMap, group: Group, observed: Observations): readonly Succession[] {
  const hasEnoughMembers = hasEnoughInSync(group, kOf(group), observed);
  // A departed node that the group does not need resyncs instead, so that no primary loses its partition in
  // mid-request.
  const successions = successionsOf(
    [...group.inSync, ...(hasEnoughMembers ? [] : departedMembers(group))],
    group,
    observed,
  );
  if (successions.length === 0) return [];
  const hasActiveLeases = successions.some(({ member }) => !hasLeaseExpired(observed, group, member));
  if (hasActiveLeases) return [];
  if (hasEnoughMembers) return successions;
  if (mayMoreArrive(successions, observed)) return [];
  const liveCount = group.inSync.filter((member) => isMemberAlive(observed, member)).length;
  const areTooFew = liveCount + successions.length < neededMembers(group, kOf(group));
  return areTooFew && !areSurvivors(map, group, observed) ? [] : successions;
}

function successionsOf(members: readonly GroupMember[], group: Group, observed: Observations): readonly Succession[] {
  return members.flatMap((member) => {
    const successor = successorOf(observed, group, member);
    return successor === undefined ? [] : [{ member, successor }];
  });
}

function displacedBy(successions: readonly Succession[], group: Group, k: number): readonly GroupMember[] {
  return successions.flatMap(({ member }) => {
    const position = shardPositionOf(group, member.nodeId);
    const primary = position < k ? primaryOf(group, position) : undefined;
    return primary === undefined || primary.nodeId === member.nodeId ? [] : [primary];
  });
}

function mayMoreArrive(successions: readonly Succession[], observed: Observations): boolean {
  const { members, nodes, nowMs, timings } = observed;
  const missing = members.filter((nodeId) => !isAlive(observed, nodeId));
  if (missing.length === 0) return false;
  const graceMs = Math.max(...missing.map((nodeId) => restartGraceMs(observed, nodeId)));
  const lastArrivalMs = Math.max(...successions.map(({ member }) => nodes.get(member.nodeId)?.sinceMs ?? 0));
  return nowMs - lastArrivalMs < RESUME_WAIT_TIMEOUTS * timings.heartbeatTimeoutMs + RESUME_WAIT_GRACE_SHARE * graceMs;
}

/**
 * Returns whether the group is lost and will not be emptied by a cold start. Declaring the loss then keeps the
 * successors' data.
 */
function areSurvivors({ groups }: ClusterMap, group: Group, observed: Observations): boolean {
  if (unavailabilityOf(group, kOf(group), observed)?.isLost !== true) return false;
  const isNeverSucceeded = (member: GroupMember): boolean =>
    isMemberAlive(observed, member) || (isRemoved(observed, member.nodeId) && !isSucceededBy(observed, member));
  return groups.some(({ inSync }) => inSync.some(isNeverSucceeded));
}
