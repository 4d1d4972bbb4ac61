/**
 * This module detects groups that have lost more than the code tolerates, and plans the command that declares the loss
 * (docs/internals/recovery.md). It is pure: its inputs are the map and the Raft leader's observations.
 *
 * A group is *unavailable* while fewer of its in-sync members are up than it needs (`neededMembers`). No member can
 * leave it then, so all stay in. A member *may return* while no newer incarnation of its node has been heard and the
 * node still belongs to the cluster. A member whose process has exited, or whose node was permanently removed, cannot
 * return unless its copy is on the node's disk (resume-plan.ts). The group is *lost* when too few members are up or may
 * return.
 *
 * A group is *damaged* when all its in-sync members are up and one of them reports that it is primary for data that no
 * node can decode. More of a stripe is then wrong or missing than its parity tolerates, because a bit flipped in a
 * shard while a segment was unavailable. A damaged group counts as lost. Declaring that loss removes no member, and the
 * reporting node waits for it before it abandons the segment (actors/recovery/loss-sweep.ts).
 *
 * Only a lost group can be declared (accept-loss): when an operator has requested it for exactly that epoch, or
 * automatically under `--on-loss reset`. All members that are up stay. A member that does not respond leaves, even if
 * it may return. Its lease must have expired (I4 c), and if it does come back, it finds itself out of the group and
 * rejoins empty. An operator's request applies to one epoch. A new leader does not know of it, and the operator is
 * informed of that.
 */
import type { NodeId } from '../../../base/ids.js';
import type { UnavailableGroup } from '../leases/heartbeat.js';
import {
  type ClusterMap,
  departedMembers,
  type Group,
  type GroupMember,
  kOf,
  neededMembers,
  sameMember,
} from '../map/cluster-map.js';
import { departedThatMayReturn, mayReturn } from '../map/former-members.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isGone, hasLeaseExpired, isMemberAlive, type Observations } from '../map/observations.js';
import { isSalvageable, planSalvage, type RollBackSource, rollBackSources } from './retained-plan.js';
import { successorOf, journalsToRollBackTo } from './saved-copies.js';

/** What declaring a loss would do to one data position. */
export type PositionOutcome =
  /** The position's holder is up, so nothing is lost. */
  | 'kept'
  /** A parity holder becomes primary. The newest writes and whatever the survivors can still decode are kept. */
  | 'decoded'
  /** No survivor knows anything of the partition, so it restarts empty. */
  | 'emptied'
  /** It returns to the older state of a removed node instead, at the operator's request. */
  | 'rolled-back';

/** What declaring the loss of a group would do now. */
export interface LossPreview extends UnavailableGroup {
  readonly survivors: readonly GroupMember[];
  /** The fate of each data position. */
  readonly fates: readonly PositionOutcome[];
  /**
   * The holders that are down and whose positions would restart empty. The loss cannot be declared until they are up.
   */
  readonly missing: readonly NodeId[];
  /** The holders of the data positions. */
  readonly dataHolders: readonly NodeId[];
  /** The copies to which positions can be rolled back instead of restarting empty. */
  readonly sources: readonly RollBackSource[];
}

/** The number of heartbeat timeouts for which a silent member is awaited under `--on-loss reset`. */
const RESET_WAIT_TIMEOUTS = 10;

/** @param groups The groups to examine. */
export function unavailableGroupsOf(
  { groups: all }: ClusterMap,
  observed: Observations,
  groups: readonly Group[] = all,
): readonly UnavailableGroup[] {
  return groups.flatMap((group) => {
    const k = kOf(group);
    const unavailable = unavailabilityOf(group, k, observed);
    // A salvage is a failover, for which requests wait.
    return unavailable === undefined || isSalvageable(group, k, unavailable, observed) ? [] : unavailable;
  });
}

/** Describes why the group is unavailable, or returns undefined while it has enough members up. */
export function unavailabilityOf(group: Group, k: number, observed: Observations): UnavailableGroup | undefined {
  const down = group.inSync.filter(
    (member) => isGone(observed, member) && successorOf(observed, group, member) === undefined,
  );
  const needed = neededMembers(group, k);
  if (group.inSync.length - down.length >= needed) return undefined;
  const departed = departedThatMayReturn(group, observed);
  const absent = departed.filter((member) => successorOf(observed, group, member) === undefined);
  const returned = departed.length - absent.length;
  if (group.inSync.length - down.length + returned >= needed) return undefined;
  const gone = down.filter((member) => !mayReturn(observed, group, member)).map(({ nodeId }) => nodeId);
  const silent = [...down.filter((member) => mayReturn(observed, group, member)), ...absent].map(
    ({ nodeId }) => nodeId,
  );
  // A departed member that is absent does not count here, so that an operator can declare the loss without it.
  const isLost = group.inSync.length - gone.length + returned < needed && !isUndoDue(group, k, observed);
  return { group: group.id, epoch: group.epoch, over: gone, silent, isLost };
}

/** Returns whether too few members are up or may return, and enough of their journals have been read (I32). */
export function isUndoDue(group: Group, k: number, observed: Observations): boolean {
  if (journalsToRollBackTo(observed, group, k).length === 0) return false;
  const recoverable = group.inSync.filter((member) => mayReturn(observed, group, member));
  const returned = departedMembers(group).filter((member) => successorOf(observed, group, member) !== undefined);
  return recoverable.length + returned.length < neededMembers(group, k);
}

/** Returns undefined unless the group is lost, which includes damaged. */
function lossOf(group: Group, k: number, observed: Observations): UnavailableGroup | undefined {
  const unavailable = unavailabilityOf(group, k, observed);
  if (unavailable !== undefined)
    return unavailable.isLost && !isSalvageable(group, k, unavailable, observed) ? unavailable : undefined;
  if (!group.inSync.every((member) => isMemberAlive(observed, member))) return undefined;
  const { id, epoch, inSync } = group;
  const isDamaged = inSync.some(({ nodeId }) =>
    observed.nodes.get(nodeId)?.heartbeat.damaged.some((reported) => reported.group === id && reported.epoch === epoch),
  );
  return isDamaged ? { group: id, epoch, over: [], silent: [], isLost: true } : undefined;
}

/** Returns what declaring the loss of each lost group would do. */
export function previewLosses(map: ClusterMap, observed: Observations): readonly LossPreview[] {
  return map.groups.flatMap((group) => {
    const unavailable = lossOf(group, kOf(group), observed);
    return unavailable === undefined ? [] : [previewLoss(group, kOf(group), unavailable, observed)];
  });
}

function previewLoss(group: Group, k: number, unavailable: UnavailableGroup, observed: Observations): LossPreview {
  const survivors = group.inSync.filter((member) => !isGone(observed, member));
  const survives = (nodeId: NodeId): boolean => survivors.some((member) => member.nodeId === nodeId);
  const retainsIndexes = group.holders.slice(k).some(survives);
  const dataHolders = group.holders.slice(0, k);
  // The owner of the damaged shards is unknown here.
  const isDamaged = survivors.length === group.inSync.length;
  const fates = dataHolders.map((holder) => {
    if (isDamaged) return 'decoded';
    return survives(holder) ? 'kept' : retainsIndexes ? 'decoded' : 'emptied';
  });
  const missing = dataHolders.filter((holder, position) => fates[position] === 'emptied' && !isAlive(observed, holder));
  return { ...unavailable, survivors, fates, missing, dataHolders, sources: rollBackSources(group, k, observed) };
}

/**
 * Returns the effect of the operator's choice, with only the chosen sources, or undefined if `joinIndexes` does not name
 * exactly the copies on offer.
 */
export function withRollBack(loss: LossPreview, joinIndexes: readonly number[] = []): LossPreview | undefined {
  if (joinIndexes.length === 0) return { ...loss, sources: [] };
  const { sources, dataHolders } = loss;
  const areSelected = sources.every(
    ({ ready }) => ready !== undefined && joinIndexes.includes(ready.learner.joinIndex),
  );
  if (!areSelected || sources.length !== new Set(joinIndexes).size) return undefined;
  const restored = sources.flatMap(({ partitions }) => partitions.map(({ position }) => position));
  const fates = loss.fates.map((fate, position) => (restored.includes(position) ? 'rolled-back' : fate));
  return { ...loss, fates, missing: loss.missing.filter((nodeId) => fates[dataHolders.indexOf(nodeId)] === 'emptied') };
}

/** Returns the command by which a lost group continues without a loss, if it can (I61). */
export function planAvoidLoss(group: Group, observed: Observations): MapCommand | undefined {
  const k = kOf(group);
  const unavailable = unavailabilityOf(group, k, observed);
  return unavailable !== undefined && isSalvageable(group, k, unavailable, observed)
    ? planSalvage(group, unavailable, observed)
    : undefined;
}

/**
 * Returns the command that declares the loss, or undefined unless the group is lost, the declaration is authorized, and
 * all preconditions hold.
 */
export function planAcceptLoss(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const unavailable = lossOf(group, kOf(group), observed);
  if (unavailable === undefined) return undefined;
  const accepted = observed.acceptedLosses.find(({ group: id, epoch }) => id === group.id && epoch === group.epoch);
  if (accepted === undefined && !isResetDue(group, kOf(group), unavailable, observed)) return undefined;
  const decided = withRollBack(previewLoss(group, kOf(group), unavailable, observed), accepted?.rollBackTo);
  if (decided === undefined) return undefined;
  const { survivors, fates, missing, sources } = decided;
  const hasSilentSurvivor = survivors.some((member) => !isMemberAlive(observed, member));
  const leaving = group.inSync.filter((member) => !survivors.some((other) => sameMember(other, member)));
  const hasActiveLeases = leaving.some((member) => !hasLeaseExpired(observed, group, member));
  if (hasSilentSurvivor || hasActiveLeases || missing.length > 0) return undefined;
  const emptyMembers = group.holders.slice(0, kOf(group)).flatMap((nodeId, position) => {
    const incarnation = observed.nodes.get(nodeId)?.incarnation;
    return fates[position] === 'emptied' && incarnation !== undefined ? [{ nodeId, incarnation }] : [];
  });
  const command = { type: 'accept-loss', group: group.id, epoch: group.epoch, survivors, emptyMembers } as const;
  const promoted = sources.flatMap(({ ready }) => ready ?? []);
  if (promoted.length === 0) return command;
  const joinIndexes = promoted.map(({ learner }) => learner.joinIndex);
  return { ...command, rollBack: { joinIndexes, declarations: promoted.flatMap(({ declarations }) => declarations) } };
}

/** Returns the command that acknowledges the group's last loss, or undefined unless an operator has acknowledged it. */
export function planAcknowledgement(group: Group, { acknowledgedLosses }: Observations): MapCommand | undefined {
  const { id, loss, lossGeneration } = group;
  const isAcknowledged = acknowledgedLosses.some(
    (acknowledged) => acknowledged.group === id && acknowledged.lossGeneration === lossGeneration,
  );
  return isAcknowledged && loss !== 'none' ? { type: 'acknowledge-loss', group: id, lossGeneration } : undefined;
}

function isResetDue(
  group: Group,
  k: number,
  { over: gone, silent }: UnavailableGroup,
  observed: Observations,
): boolean {
  // Only an operator gives up a group that departed members could still complete with their images.
  const departed = departedThatMayReturn(group, observed).length;
  if (gone.length > 0 && group.inSync.length - gone.length + departed >= neededMembers(group, k)) return false;
  const { nowMs, leaderSinceMs, nodes, timings, lossPolicy } = observed;
  const maxWaitMs = RESET_WAIT_TIMEOUTS * timings.heartbeatTimeoutMs;
  const isAwaited = silent.some((id) => nowMs - (nodes.get(id)?.lastHeardMs ?? leaderSinceMs) < maxWaitMs);
  return lossPolicy === 'reset' && !isAwaited;
}
