/**
 * Which change of the map comes next (docs/internals/replication.md). Pure: the map and what the Raft leader has observed in, one command or
 * none out. It is proposed through Raft, and its group is planned anew after it has been applied; a second proposal of the same
 * command has no effect (I3).
 *
 * Within a group the order is: lives go on from disks, a loss is declared, who is gone leaves, letting go is answered, former members are forgotten, broken links are taken apart, who is
 * about to stop leaves, learners that are gone are given up, the version floor is raised, others get the places of those who are
 * gone for good, and who is back begins to learn. Learners that are complete come in sync, few at a time, when nothing else is under way,
 * nothing has changed for a moment ({@link isCalm}) and nobody has just been asked to let go ({@link groupsToBeLetGo}). A change that takes a partition from a
 * primary which lives waits for its letting go (planned-hand-over.ts).
 * I4(c): a primary is only taken out once its lease is over or it has let go, see {@link mayLeave}.
 */
import type { Incarnation, NodeId } from '../../base/ids.js';
import { applyMapCommand, FLOOR_STEP, isSucceeded, MAX_VERSION_FLOOR } from './apply-map-command.js';
import {
  formerMember,
  inSyncMember,
  sameMember,
  type ClusterMap,
  type Group,
  type GroupMember,
  type JoiningMember,
} from './cluster-map.js';
import { completeLearners, isBroken } from './complete-learners.js';
import { defaultGroups, sortedNodeIds } from '../default-layout.js';
import { canDoWithoutFormer, planDeparture, planForgetting } from './former-members.js';
import type { LetGoRequest } from '../leases/lease-ledger.js';
import { hasBrokenLink, linkVictim } from './link-failures.js';
import { isUndoDue, planAcceptLoss, planAcknowledgement } from '../loss/loss-plan.js';
import { type MapCommand, SPARED } from './map-commands.js';
import { planMove, withMovesMade } from '../placement/move-plan.js';
import {
  asksToLeave,
  hasLetGo,
  hasOutlived,
  isAlive,
  isGone,
  isSilent,
  isSucceededBy,
  isTakenOut,
  leaseIsOver,
  lives,
  mayLeave,
  primaryRoles,
  remains,
} from './observations.js';
import type { Observations } from './observations.js';
import {
  maxConcurrentGroups,
  groupsToBeLetGo,
  isCalm,
  isHandedOver,
  isLeaving,
  leavingMembers,
  restlessGroups,
} from '../placement/planned-hand-over.js';
import { planReplacement } from '../placement/replacement-plan.js';
import { mayGoOnFromDisks, planResume, planUndo, primariesToDisplace } from '../loss/resume-plan.js';
import { successorOf } from '../loss/saved-copies.js';
import { inZoneOrder } from '../placement/zones.js';

/** A floor is raised when a log is so near: as many writes as a partition can take while the command goes through Raft. */
const FLOOR_MARGIN = 2 ** 20;

/** As many times as a silence is borne: for so long nobody new has to come before the groups are made without a founder. */
const FOUNDING_PATIENCE = 10;

/** So many times as many places as it begins with must fit a node: then less than a twentieth of its cap is held back for them. */
const ROOM_FOR_EACH_PLACE = 16;

const NONE: ReadonlySet<number> = new Set();

/** The changes that are due, each of another group or one of all. @param inProgress groups that are about to change: they are left alone */
export function planMapChanges(map: ClusterMap, observed: Observations, inProgress = NONE): readonly MapCommand[] {
  if (map.groups.length === 0) return listOf(planCreation(observed));
  const coldStart = planColdStart(map, observed);
  if (coldStart !== undefined) return inProgress.size === 0 && !leasesRun(map, observed) ? [coldStart] : [];
  const indexes = largestIndexes(observed);
  const floors = map.groups.filter((group) => isFloorDue(group, indexes));
  const settled = [...new Set([...restlessGroups(map, observed), ...floors])].filter(({ id }) => !inProgress.has(id));
  const urgent = settled.flatMap((group) => listOf(planGroupChange(map, group, observed, indexes)));
  const isBusy = inProgress.size > 0 || groupsToBeLetGo(map, observed).length > 0;
  if (urgent.length > 0 || isBusy || !isCalm(observed)) return urgent;
  const promotions = settled.flatMap((group) => listOf(planPromotion(map, group, observed)));
  return promotions.length > 0 ? promotions.slice(0, maxConcurrentGroups(map)) : planMoves(map, observed);
}

/** Moves that may go on side by side: each is planned on the map that has those before it, and so shares no node with them. */
function planMoves(map: ClusterMap, observed: Observations): readonly MapCommand[] {
  const moves: MapCommand[] = [];
  for (let next = map; moves.length < maxConcurrentGroups(map);) {
    const move = planMove(next, observed);
    if (move === undefined) break;
    moves.push(move);
    next = applyMapCommand(next, move, observed.mapIndex + moves.length);
  }
  return moves;
}

/** Live primaries that are to leave a group: what the leader asks for in its answers to heartbeats. */
export function planLetGo(
  map: ClusterMap,
  observed: Observations,
  restless = restlessGroups(map, observed),
): readonly LetGoRequest[] {
  return restless.flatMap((group) => {
    const leaving = isUndoDue(group, map.k, observed)
      ? group.inSync.filter((member) => lives(observed, member))
      : [
          ...listOf(troubledMember(map, group, observed)),
          ...primariesToDisplace(map, group, observed).filter((member) => lives(observed, member)),
        ];
    return leaving
      .filter((member) => primaryRoles(group, map.k, member) > 0)
      .map((member) => ({ member, group: group.id, epoch: group.epoch }));
  });
}

/** Over all founders, who are waited for a little: who comes later holds nothing at first. */
function planCreation(observed: Observations): MapCommand | undefined {
  const { k, m } = observed.code;
  const nodeIds = sortedNodeIds([...observed.nodes.keys()].filter((nodeId) => isAlive(observed, nodeId)));
  if (nodeIds.length < k + m || mayMoreCome(observed)) return undefined;
  const perNode = groupsPerNode(observed, nodeIds, k + m);
  return {
    type: 'create-groups',
    k,
    m,
    groups: withMovesMade(defaultGroups(inZoneOrder(nodeIds, observed), k, m, perNode), k, observed),
    members: livingMembers(observed, nodeIds),
  };
}

/** Each place has memory held back for it: under small caps few places leave more room for values. */
function groupsPerNode({ nodes, groupsPerNode: most }: Observations, nodeIds: readonly NodeId[], n: number): number {
  const room = Math.min(...nodeIds.map((nodeId) => nodes.get(nodeId)?.heartbeat.mostPlaces ?? 0));
  return Math.max(1, Math.min(most, Math.floor(room / (ROOM_FOR_EACH_PLACE * n))));
}

/** Or may say yet how many places it has room for, which nodes of release 0.1.0 never do. */
function mayMoreCome(observed: Observations): boolean {
  const { nowMs, leadsSinceMs, awakeSinceMs, nodes, members, timings } = observed;
  const hasCome = (nodeId: NodeId): boolean => {
    return isAlive(observed, nodeId) && (nodes.get(nodeId)?.heartbeat.mostPlaces ?? 0) > 0;
  };
  if (members.every(hasCome)) return false;
  // How many groups there are is for life: nobody is passed over whose main thread has only not come to say anything.
  const isAboutToSpeak = [...nodes].some(
    ([nodeId, { heartbeat }]) => isAlive(observed, nodeId) && heartbeat.freeBytes === 0 && heartbeat.mostPlaces === 0,
  );
  if (isAboutToSpeak) return true;
  const lastCameMs = Math.max(leadsSinceMs, awakeSinceMs, ...[...nodes.values()].map(({ sinceMs }) => sinceMs));
  return nowMs - lastCameMs < FOUNDING_PATIENCE * timings.heartbeatTimeoutMs;
}

function planColdStart({ groups, k }: ClusterMap, observed: Observations): MapCommand | undefined {
  // Mostly the first has somebody whose process goes on.
  if (groups[0]?.inSync.some((member) => !isSucceededBy(observed, member)) === true) return undefined;
  const holders = new Set(groups.flatMap((group) => group.holders));
  const members = livingMembers(observed, sortedNodeIds([...holders]));
  const somebodyMayReturn = !groups.every((group) => isSucceeded(group, members));
  if (somebodyMayReturn) return undefined;
  const epochs = groups.map((group) => (mayGoOnFromDisks(group, k, observed) ? SPARED : group.epoch));
  return epochs.every((epoch) => epoch === SPARED) ? undefined : { type: 'cold-start', epochs, members };
}

function leasesRun({ groups }: ClusterMap, observed: Observations): boolean {
  return groups.some((group) => group.inSync.some((member) => !leaseIsOver(observed, group, member)));
}

function planGroupChange(
  map: ClusterMap,
  group: Group,
  observed: Observations,
  indexes: ReadonlyMap<number, number>,
): MapCommand | undefined {
  if (isUndoDue(group, map.k, observed)) return planUndo(map, group, observed);
  return (
    planResume(map, group, observed) ??
    planAcceptLoss(map, group, observed) ??
    planRemoval(map, group, observed) ??
    planAnswer(map, group, observed) ??
    planForgetting(group, map.k, observed) ??
    planLinkRepair(map, group, observed) ??
    planLeave(map, group, observed) ??
    planStop(group, observed) ??
    planFloor(group, indexes) ??
    planReplacement(map, group, observed) ??
    planJoin(map, group, observed) ??
    planAcknowledgement(group, observed)
  );
}

/** Who has not heartbeat for too long, or has been succeeded by a newer life of its node, leaves. */
function planRemoval({ k }: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const remain = group.inSync.filter((member) => remains(observed, member));
  // With fewer than k alive nothing can be served anyway: all stay, so that those who come back need not learn.
  const isSpare = (member: GroupMember): boolean =>
    remain.filter((other) => hasOutlived(observed, other, member)).length >= k;
  const gone = group.inSync.filter(
    (other) => isGone(observed, other) && successorOf(observed, group, other) === undefined,
  );
  const member = gone.find((other) => isSpare(other) && mayLeave(observed, group, k, other));
  return member === undefined ? undefined : { type: 'remove', group: group.id, epoch: group.epoch, member };
}

/**
 * Letting go is always answered by a new epoch; so is not having let go when asked, once the lease is over. Without the member, or
 * with the learner that it acted for, if that is why it was asked; with the same members otherwise.
 */
function planAnswer(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const waiting = group.inSync.find(
    (member) =>
      hasLetGo(observed, group, member) || (isOverdue(observed, group, member) && leaseIsOver(observed, group, member)),
  );
  if (waiting === undefined) return undefined;
  const { id, epoch } = group;
  const troubled = troubledMember(map, group, observed);
  const isTroubled = troubled !== undefined && sameMember(troubled, waiting);
  const leaves = isTroubled || leavingMembers(map, group, observed).some((member) => sameMember(member, waiting));
  if (leaves && mayLeave(observed, group, map.k, waiting)) return planDeparture(group, observed, waiting);
  // A new epoch would void its letting go while another acting primary has yet to let go for the same resume.
  const isDisplaced = primariesToDisplace(map, group, observed).some((member) => sameMember(member, waiting));
  if (isTroubled || isDisplaced) return undefined;
  return planPromotion(map, group, observed) ?? { type: 'renew', group: id, epoch };
}

function isOverdue({ overdue }: Observations, group: Group, member: GroupMember): boolean {
  return overdue.some(
    (request) => request.group === group.id && request.epoch === group.epoch && sameMember(request.member, member),
  );
}

function planLinkRepair(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const victim = linkVictim(map, group, observed);
  if (victim?.type === 'learner') return stopJoining(group, victim.learner);
  const member = troubledMember(map, group, observed);
  if (member === undefined || !mayLeave(observed, group, map.k, member)) return undefined;
  return { type: 'remove', group: group.id, epoch: group.epoch, member };
}

/** A backup that is about to stop leaves at once. A primary lets go first, which {@link planAnswer} answers. */
function planLeave(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const member = leavingMembers(map, group, observed).find((other) => primaryRoles(group, map.k, other) === 0);
  return member === undefined ? undefined : planDeparture(group, observed, member);
}

/** Whom broken links put out of the group, if k members remain without it. */
function troubledMember(map: ClusterMap, group: Group, observed: Observations): GroupMember | undefined {
  const victim = linkVictim(map, group, observed);
  if (victim?.type !== 'member') return undefined;
  // A member that is leaving may have a disk that hangs, so the group must not come to depend on it.
  const remain = group.inSync.filter(
    (other) => !sameMember(other, victim.member) && remains(observed, other) && !asksToLeave(observed, other),
  );
  return remain.length >= map.k ? victim.member : undefined;
}

/**
 * A learner comes in sync when every primary concerned has declared it complete in this epoch, it still heartbeats, and who acts for it
 * has let go.
 */
function planPromotion({ k }: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const complete = completeLearners(group, k, observed);
  const found = complete.find(({ learner }) => isHandedOver(group, k, observed, learner));
  if (found === undefined) return undefined;
  const { learner, declarations } = found;
  const { id, epoch } = group;
  const { joinIndex } = learner;
  return { type: 'promote', group: id, epoch, member: plainMember(learner), joinIndex, declarations };
}

function planStop(group: Group, observed: Observations): MapCommand | undefined {
  // One that has been succeeded by a newer life is replaced by that one's joining.
  const gone = group.joining.find(
    (learner) =>
      isToStayOut(observed, learner) ||
      (learner.takes !== undefined && isMoveOver(observed, group, learner)) ||
      (!isAlive(observed, learner.nodeId) && isSilent(observed, learner.nodeId)),
  );
  return gone === undefined ? undefined : stopJoining(group, gone);
}

/** The newcomer has died or failed, or its own places are to move to others. */
function isMoveOver(observed: Observations, group: Group, learner: JoiningMember): boolean {
  if (observed.emptying.has(learner.nodeId) || isSucceededBy(observed, learner)) return true;
  return isBroken(observed, group, learner);
}

/** It is about to stop, or has too little memory for its part and says that it will try again later. */
function isToStayOut(observed: Observations, member: GroupMember): boolean {
  const node = observed.nodes.get(member.nodeId);
  const isPaused = node?.incarnation === member.incarnation && node.heartbeat.refillPaused;
  return isPaused || isLeaving(observed, member);
}

function stopJoining(group: Group, learner: GroupMember & { readonly joinIndex: number }): MapCommand {
  return { type: 'stop-joining', group: group.id, member: plainMember(learner), joinIndex: learner.joinIndex };
}

/** By group, of all logs that anybody is primary of. */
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
 * Holders that heartbeat, are to stay, and have no part in the group, or say that their attempt to learn has failed. One that has not applied
 * the map yet would not know its primaries either, and be given up for broken links; each such change would keep it behind for longer.
 */
function planJoin({ k }: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  return firstOf(group.holders, (nodeId) => {
    const incarnation = observed.nodes.get(nodeId)?.incarnation;
    if (incarnation === undefined || !isAlive(observed, nodeId)) return undefined;
    if (isToStayOut(observed, { nodeId, incarnation }) || isTakenOut(observed, nodeId)) return undefined;
    if (inSyncMember(group, nodeId) !== undefined) return undefined;
    if (!knowsMap(observed, nodeId)) return undefined;
    if (formerMember(group, nodeId) !== undefined && !canDoWithoutFormer(group, k, observed)) return undefined;
    const earlier = group.joining.find((learner) => learner.nodeId === nodeId);
    if (earlier?.incarnation === incarnation && !isBroken(observed, group, earlier)) return undefined;
    // It was given up for this link: not again before the primary has stopped waiting for it.
    if (earlier === undefined && hasBrokenLink(group, k, observed, nodeId)) return undefined;
    const member = { nodeId, incarnation };
    return { type: 'join', group: group.id, epoch: group.epoch, member, replaces: earlier?.joinIndex ?? 0 };
  });
}

function knowsMap({ nodes, mapIndex }: Observations, nodeId: NodeId): boolean {
  return (nodes.get(nodeId)?.heartbeat.mapIndex ?? 0) >= mapIndex;
}

/** The present process lives of these nodes, those that heartbeat. */
function livingMembers(observed: Observations, nodeIds: readonly NodeId[]): readonly GroupMember[] {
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
