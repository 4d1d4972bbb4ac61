/**
 * This module plans the next change to the map (docs/internals/replication.md). It is pure: it takes the map and the
 * Raft leader's observations, and returns at most one command per group. The command is proposed through Raft, and its
 * group is planned again after it has been applied. A second proposal of the same command has no effect (I3).
 *
 * Within a group, the order of priority is: resume incarnations from disk, avoid or declare a loss, remove members
 * that are gone, respond to a primary that has relinquished the group, forget former members, resolve broken links, remove
 * members that are about to stop, drop learners that are gone, raise the version floor, reassign the positions of
 * permanently lost holders, and admit returning nodes as learners.
 *
 * Complete learners are promoted a few at a time, when nothing else is in progress, nothing has changed for a moment
 * ({@link isQuiescent}) and no primary has just been asked to relinquish a group ({@link groupsToRelease}). A change that
 * takes a partition from a live primary waits for its graceful handover (planned-hand-over.ts).
 *
 * I4(c): a primary is removed only once its lease has expired or it has relinquished the group; see {@link mayLeave}.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';
import { widestCode } from '../code-layout.js';
import { sortedNodeIds } from '../default-layout.js';
import type { ReleaseRequest } from '../leases/lease-ledger.js';
import { isUndoDue, planAcceptLoss, planAcknowledgement, planAvoidLoss } from '../loss/loss-plan.js';
import { mayResumeFromDisks, planResume, planUndo, primariesToDisplace } from '../loss/resume-plan.js';
import { orphansFor } from '../loss/retained-plan.js';
import { successorOf } from '../loss/saved-copies.js';
import { lacksWorkers, machinesOf } from '../membership/machines.js';
import { planMove } from '../placement/move-plan.js';
import {
  maxConcurrentGroups,
  groupsToRelease,
  isQuiescent,
  isHandedOver,
  isLeaving,
  leavingMembers,
  overdueExclusions,
  unsettledGroups,
} from '../placement/planned-hand-over.js';
import { planReplacement } from '../placement/replacement-plan.js';
import { planReshapeStep } from '../reshape/migration-plan.js';
import { applyMapCommand, isSucceeded, MAX_VERSION_FLOOR } from './apply-map-command.js';
import {
  type ClusterMap,
  FLOOR_STEP,
  formerMember,
  type Group,
  type GroupMember,
  inSyncMember,
  type JoiningMember,
  kOf,
  sameMember,
} from './cluster-map.js';
import { defaultFirstGroups, firstGroupsWith } from './first-groups.js';
import { completeLearners, isBroken } from './complete-learners.js';
import { hasEnoughInSync, planDeparture, planFormerRemoval } from './former-members.js';
import { hasBrokenLink, isIsolated, linkVictim } from './link-failures.js';
import { type MapCommand, SKIPPED_EPOCH } from './map-commands.js';
import {
  requestsLeave,
  hasRelinquished,
  hasOutlived,
  hasSuspectCopy,
  isAlive,
  isGone,
  isSilent,
  isSucceededBy,
  isRemoved,
  hasLeaseExpired,
  isMemberAlive,
  mayLeave,
  primaryRoles,
  remains,
  type Observations,
} from './observations.js';
import { planRestartBegin, planRestartEnd } from './planned-restarts.js';

/**
 * A floor is raised when a log comes this close to it. The margin is the number of writes that a partition can accept
 * while the command goes through Raft.
 */
const FLOOR_MARGIN = 2 ** 20;

/**
 * How long no new node must have appeared before the groups are created without a founder, in multiples of the
 * heartbeat timeout.
 */
const FOUNDING_WAIT_TIMEOUTS = 10;

const NONE: ReadonlySet<number> = new Set();

/**
 * Returns the changes that are due: each for a different group, or a single one for all groups.
 * @param inProgress The groups that are about to change, which are skipped.
 */
export function planMapChanges(map: ClusterMap, observed: Observations, inProgress = NONE): readonly MapCommand[] {
  if (map.groups.length === 0) return listOf(planCreation(observed));
  // It must be listed before the node has left its groups.
  const restart = planRestartBegin(map, observed);
  if (restart !== undefined) return inProgress.size === 0 ? [restart] : [];
  const reshapeStep = inProgress.size === 0 ? planReshapeStep(map, observed) : undefined;
  if (reshapeStep !== undefined) return [reshapeStep];
  const coldStart = planColdStart(map, observed);
  if (coldStart !== undefined) return inProgress.size === 0 && !hasActiveLeases(map, observed) ? [coldStart] : [];
  const indexes = largestIndexes(observed);
  const floors = map.groups.filter((group) => isFloorDue(group, indexes));
  const settled = [...new Set([...unsettledGroups(map, observed), ...floors])].filter(({ id }) => !inProgress.has(id));
  const urgent = settled.flatMap((group) => listOf(planGroupChange(map, group, observed, indexes)));
  const isBusy = inProgress.size > 0 || groupsToRelease(map, observed).length > 0;
  if (urgent.length > 0 || isBusy || !isQuiescent(observed)) return urgent;
  const restartEnd = planRestartEnd(map, observed);
  if (restartEnd !== undefined) return [restartEnd];
  const promotions = settled.flatMap((group) => listOf(planPromotion(group, observed)));
  return promotions.length > 0 ? promotions.slice(0, maxConcurrentGroups(map)) : planMoves(map, observed);
}

/**
 * Plans moves that can run concurrently. Each is planned on a map that includes the earlier ones, and so shares no node
 * with them.
 */
function planMoves(map: ClusterMap, observed: Observations): readonly MapCommand[] {
  // A reshape places all groups anew.
  if (map.reshape !== undefined) return [];
  const moves: MapCommand[] = [];
  for (let next = map; moves.length < maxConcurrentGroups(map);) {
    const move = planMove(next, observed);
    if (move === undefined) break;
    moves.push(move);
    next = applyMapCommand(next, move, observed.mapIndex + moves.length);
  }
  return moves;
}

/**
 * Returns the live primaries that must leave a group. The leader asks them to relinquish it in its heartbeat replies.
 */
export function planReleases(
  map: ClusterMap,
  observed: Observations,
  unsettled = unsettledGroups(map, observed),
): readonly ReleaseRequest[] {
  return unsettled.flatMap((group) => {
    const leaving = isUndoDue(group, kOf(group), observed)
      ? group.inSync.filter((member) => isMemberAlive(observed, member))
      : [
          ...listOf(linkFailureVictim(map, group, observed)),
          ...overdueExclusions(map, group, observed),
          ...primariesToDisplace(map, group, observed).filter((member) => isMemberAlive(observed, member)),
        ];
    return leaving
      .filter((member) => primaryRoles(group, kOf(group), member) > 0)
      .map((member) => ({ member, group: group.id, epoch: group.epoch }));
  });
}

/**
 * Plans the creation of the groups across all founders, which are awaited briefly. A node that comes later initially
 * holds nothing.
 */
function planCreation(observed: Observations): MapCommand | undefined {
  const { code: usual, isCodeDefault = false } = observed;
  const nodeIds = sortedNodeIds([...observed.nodes.keys()].filter((nodeId) => isAlive(observed, nodeId)));
  const machineOf = machinesOf(observed.workers);
  // The zones of the founders decide whether a default code is replaced, so all that a code could span are awaited.
  const awaited = isCodeDefault ? widestCode(new Set(observed.members.map(machineOf)).size) : usual;
  const machines = new Set(nodeIds.map(machineOf)).size;
  if (machines < Math.max(usual.k + usual.m, awaited.k + awaited.m) || mayMoreArrive(observed)) return undefined;
  const first = isCodeDefault ? defaultFirstGroups(observed, nodeIds) : firstGroupsWith(usual, observed, nodeIds);
  return { type: 'create-groups', ...first, members: liveMembers(observed, nodeIds) };
}

/** Returns whether another founder or worker may still appear, or may still report its shard capacity. */
function mayMoreArrive(observed: Observations): boolean {
  const { nowMs, leaderSinceMs, awakeSinceMs, nodes, members, timings } = observed;
  const hasArrived = (nodeId: NodeId): boolean => {
    return isAlive(observed, nodeId) && (nodes.get(nodeId)?.heartbeat.mostPlaces ?? 0) > 0;
  };
  if (members.every(hasArrived) && !lacksWorkers(observed.workers)) return false;
  // Only a reshape changes the number of groups, so the planner waits for nodes whose main thread has not reported yet.
  const isAboutToReport = [...nodes].some(
    ([nodeId, { heartbeat }]) => isAlive(observed, nodeId) && heartbeat.mostPlaces === 0,
  );
  if (isAboutToReport) return true;
  const lastArrivalMs = Math.max(leaderSinceMs, awakeSinceMs, ...[...nodes.values()].map(({ sinceMs }) => sinceMs));
  return nowMs - lastArrivalMs < FOUNDING_WAIT_TIMEOUTS * timings.heartbeatTimeoutMs;
}

function planColdStart({ groups }: ClusterMap, observed: Observations): MapCommand | undefined {
  // The first group usually has a member that has not restarted.
  if (groups[0]?.inSync.some((member) => !isSucceededBy(observed, member)) === true) return undefined;
  const holders = new Set(groups.flatMap((group) => group.holders));
  const members = liveMembers(observed, sortedNodeIds([...holders]));
  const memberMayReturn = !groups.every((group) => isSucceeded(group, members));
  if (memberMayReturn) return undefined;
  const epochs = groups.map((group) => (mayResumeFromDisks(group, kOf(group), observed) ? SKIPPED_EPOCH : group.epoch));
  return epochs.every((epoch) => epoch === SKIPPED_EPOCH) ? undefined : { type: 'cold-start', epochs, members };
}

function hasActiveLeases({ groups }: ClusterMap, observed: Observations): boolean {
  return groups.some((group) => group.inSync.some((member) => !hasLeaseExpired(observed, group, member)));
}

function planGroupChange(
  map: ClusterMap,
  group: Group,
  observed: Observations,
  indexes: ReadonlyMap<number, number>,
): MapCommand | undefined {
  if (isUndoDue(group, kOf(group), observed)) return planUndo(group, observed);
  return (
    planResume(map, group, observed) ??
    planAvoidLoss(group, observed) ??
    planAcceptLoss(map, group, observed) ??
    planRemoval(group, observed) ??
    planWaitingRemoval(map, group, observed) ??
    planFormerRemoval(group, kOf(group), observed) ??
    planLinkRepair(map, group, observed) ??
    planLeave(map, group, observed) ??
    planStop(map, group, observed) ??
    planFloor(group, indexes) ??
    planReplacement(map, group, observed) ??
    planJoin(map, group, observed) ??
    planAcknowledgement(group, observed)
  );
}

/**
 * Plans the removal of a member that has sent no heartbeat for too long, or has been superseded by a newer incarnation
 * of its node.
 */
function planRemoval(group: Group, observed: Observations): MapCommand | undefined {
  const k = kOf(group);
  const remain = group.inSync.filter((member) => remains(observed, member));
  // With fewer than k members alive nothing can be served. All stay, so that returning ones need no resync.
  const isSpare = (member: GroupMember): boolean =>
    remain.filter((other) => hasOutlived(observed, other, member)).length >= k;
  const dead = group.inSync.filter(
    (other) => isGone(observed, other) && successorOf(observed, group, other) === undefined,
  );
  const member = dead.find((other) => isSpare(other) && mayLeave(observed, group, k, other));
  return member === undefined ? undefined : { type: 'remove', group: group.id, epoch: group.epoch, member };
}

/**
 * Plans the new epoch that always follows when a member has relinquished the group, or has failed to do so and its
 * lease has expired. The epoch removes the member, or promotes the learner that it acted for, if that is why it was
 * asked. Otherwise it keeps the same members.
 */
function planWaitingRemoval(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const waiting = group.inSync.find(
    (member) =>
      hasRelinquished(observed, group, member) ||
      (isOverdue(observed, group, member) && hasLeaseExpired(observed, group, member)),
  );
  if (waiting === undefined) return undefined;
  const { id, epoch } = group;
  const linkVictimMember = linkFailureVictim(map, group, observed);
  const isLinkVictim = linkVictimMember !== undefined && sameMember(linkVictimMember, waiting);
  const leaves = isLinkVictim || leavingMembers(map, group, observed).some((member) => sameMember(member, waiting));
  if (leaves && mayLeave(observed, group, kOf(group), waiting)) return planDeparture(group, observed, waiting);
  // A new epoch would void its release while another acting primary has yet to release for the same resume.
  const isDisplaced = primariesToDisplace(map, group, observed).some((member) => sameMember(member, waiting));
  if (isLinkVictim || isDisplaced) return undefined;
  return planPromotion(group, observed) ?? { type: 'renew', group: id, epoch };
}

function isOverdue({ overdue }: Observations, group: Group, member: GroupMember): boolean {
  return overdue.some(
    (request) => request.group === group.id && request.epoch === group.epoch && sameMember(request.member, member),
  );
}

function planLinkRepair(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const victim = linkVictim(map, group, observed);
  if (victim?.type === 'learner') return stopJoining(group, victim.learner);
  const member = linkFailureVictim(map, group, observed);
  if (member === undefined || !mayLeave(observed, group, kOf(group), member)) return undefined;
  return { type: 'remove', group: group.id, epoch: group.epoch, member };
}

/**
 * Plans the immediate removal of a replica that is about to stop. A primary first relinquishes the group, which
 * {@link planWaitingRemoval} handles.
 */
function planLeave(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const member = leavingMembers(map, group, observed).find((other) => primaryRoles(group, kOf(group), other) === 0);
  return member === undefined ? undefined : planDeparture(group, observed, member);
}

/** Returns the member to remove because of broken links, provided that k members remain without it. */
function linkFailureVictim(map: ClusterMap, group: Group, observed: Observations): GroupMember | undefined {
  const victim = linkVictim(map, group, observed);
  if (victim?.type !== 'member') return undefined;
  // A member that is leaving may have a disk that hangs, so the group must not come to depend on it.
  const remain = group.inSync.filter(
    (other) =>
      !sameMember(other, victim.member) &&
      remains(observed, other) &&
      !requestsLeave(observed, other) &&
      !hasSuspectCopy(observed, group, other),
  );
  return remain.filter((other) => isMemberAlive(observed, other)).length >= kOf(group) ? victim.member : undefined;
}

/**
 * Plans the promotion of a learner once every relevant primary has declared it complete in this epoch, it still sends
 * heartbeats, and the primary that acts for it has relinquished the partition.
 */
function planPromotion(group: Group, observed: Observations): MapCommand | undefined {
  const k = kOf(group);
  const complete = completeLearners(group, k, observed);
  const found = complete.find(({ learner }) => isHandedOver(group, k, observed, learner));
  if (found === undefined) return undefined;
  const { learner, declarations } = found;
  const { id, epoch } = group;
  const { joinIndex } = learner;
  return { type: 'promote', group: id, epoch, member: plainMember(learner), joinIndex, declarations };
}

function planStop(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  // A learner that has restarted is replaced when its new incarnation joins.
  const dead = group.joining.find(
    (learner) =>
      mustStayOut(map, observed, learner) ||
      (learner.takes !== undefined && shouldEndMove(observed, group, learner)) ||
      (!isAlive(observed, learner.nodeId) && isSilent(observed, learner.nodeId)),
  );
  return dead === undefined ? undefined : stopJoining(group, dead);
}

/** Returns whether a move must be aborted because the newcomer has died or failed, or is itself being drained. */
function shouldEndMove(observed: Observations, group: Group, learner: JoiningMember): boolean {
  if (observed.draining.has(learner.nodeId) || isSucceededBy(observed, learner)) return true;
  return isBroken(observed, group, learner);
}

/**
 * Returns whether the member is about to stop, cannot reach a node that stays, or has too little memory for its part
 * and reports that it will retry later.
 */
function mustStayOut(map: ClusterMap, observed: Observations, member: GroupMember): boolean {
  const node = observed.nodes.get(member.nodeId);
  const isPaused = node?.incarnation === member.incarnation && node.heartbeat.refillPaused;
  return isPaused || isLeaving(observed, member) || isIsolated(map, observed, member.nodeId);
}

function stopJoining(group: Group, learner: GroupMember & { readonly joinIndex: number }): MapCommand {
  return { type: 'stop-joining', group: group.id, member: plainMember(learner), joinIndex: learner.joinIndex };
}

/** Returns the largest index of each group, over all logs that have a primary. */
function largestIndexes({ nodes }: Observations): ReadonlyMap<number, number> {
  const largest = new Map<number, number>();
  for (const { heartbeat } of nodes.values()) {
    for (const { group, index } of heartbeat.lastIndexes) {
      if (index > (largest.get(group) ?? 0)) largest.set(group, index);
    }
  }
  return largest;
}

function isFloorDue({ id, versionFloor }: Group, indexes: ReadonlyMap<number, number>): boolean {
  return (indexes.get(id) ?? 0) + FLOOR_MARGIN >= versionFloor;
}

function planFloor(group: Group, indexes: ReadonlyMap<number, number>): MapCommand | undefined {
  if (!isFloorDue(group, indexes)) return undefined;
  const { id, versionFloor } = group;
  const largest = indexes.get(id) ?? 0;
  const raised = Math.min(Math.max(versionFloor, largest) + FLOOR_STEP, MAX_VERSION_FLOOR);
  return raised === versionFloor ? undefined : { type: 'raise-floor', group: id, versionFloor: raised };
}

/**
 * Plans a join for a holder that sends heartbeats, is not leaving, and either has no part in the group or reports that
 * its attempt to learn has failed. A node that has not applied the map yet is skipped: it would not know its primaries
 * and would be dropped for broken links, and each such change would keep it behind for longer.
 */
function planJoin(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const k = kOf(group);
  return firstOf(group.holders, (nodeId) => {
    const incarnation = observed.nodes.get(nodeId)?.incarnation;
    if (incarnation === undefined || !isAlive(observed, nodeId)) return undefined;
    if (mustStayOut(map, observed, { nodeId, incarnation }) || isRemoved(observed, nodeId)) return undefined;
    if (inSyncMember(group, nodeId) !== undefined || hasSuspectCopy(observed, group, { nodeId, incarnation }))
      return undefined;
    if (!hasAppliedMap(observed, nodeId)) return undefined;
    if (formerMember(group, nodeId) !== undefined && !hasEnoughInSync(group, k, observed)) return undefined;
    const earlier = group.joining.find((learner) => learner.nodeId === nodeId);
    const member = { nodeId, incarnation };
    const orphans = orphansFor(group, k, member, observed);
    const hasSameOrphans = orphans.join() === (earlier?.orphans ?? []).join();
    if (earlier?.incarnation === incarnation && hasSameOrphans && !isBroken(observed, group, earlier)) return undefined;
    // A learner that was dropped for a broken link does not rejoin until the primary has stopped waiting for it.
    if (earlier === undefined && hasBrokenLink(group, k, observed, nodeId)) return undefined;
    const replaces = earlier?.joinIndex ?? 0;
    return {
      type: 'join',
      group: group.id,
      epoch: group.epoch,
      member,
      replaces,
      ...(orphans.length > 0 && { orphans }),
    };
  });
}

function hasAppliedMap({ nodes, mapIndex }: Observations, nodeId: NodeId): boolean {
  return (nodes.get(nodeId)?.heartbeat.mapIndex ?? 0) >= mapIndex;
}

/** Returns the current incarnations of those of the given nodes that send heartbeats. */
function liveMembers(observed: Observations, nodeIds: readonly NodeId[]): readonly GroupMember[] {
  return nodeIds.flatMap((nodeId) => {
    const incarnation: Incarnation | undefined = observed.nodes.get(nodeId)?.incarnation;
    return incarnation === undefined || !isAlive(observed, nodeId) ? [] : [{ nodeId, incarnation }];
  });
}

function plainMember({ nodeId, incarnation }: GroupMember): GroupMember {
  return { nodeId, incarnation };
}

function listOf<Item>(item: Item | undefined): readonly Item[] {
  return item === undefined ? [] : [item];
}

function firstOf<T>(list: readonly T[], plan: (item: T) => MapCommand | undefined): MapCommand | undefined {
  for (const item of list) {
    const command = plan(item);
    if (command !== undefined) return command;
  }
  return undefined;
}
