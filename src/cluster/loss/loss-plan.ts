/**
 * Groups that have lost more than the code can bear, and the command that declares it (docs/internals/replication.md). Pure:
 * the map and what the Raft leader has observed in.
 *
 * A group is in *trouble* while fewer of its in-sync members are up than it needs (`neededMembers`): nobody can leave it, so
 * everybody stays in. A member *may return* while no newer life of its node has been heard and the cluster still knows the node; a
 * process that is over, or whose node was removed for good, cannot, unless it is on the disk of its node (resume-plan.ts). The group is *lost* when too few are up or may return.
 *
 * A group is *damaged* when all its in-sync members are up, and one of them reports that it leads something that nobody can decode: more of a
 * stripe is wrong or missing than its parity can bear, a bit having flipped in a shard while a segment was away. It counts as lost; declaring
 * that takes nobody out, and is what the reporting node waits for before it gives the segment up (actors/recovery/loss-sweep.ts).
 *
 * Declaring (accept-loss) is for lost groups only: when a person has asked for that very epoch, or by itself under `--on-loss reset`.
 * All who are up stay. Whoever does not answer leaves, even if it may return; its lease has to be over (I4 c), and if it comes back
 * after all it finds itself out of the group and joins with nothing. A person's word is for one epoch; another leader does not know of it,
 * and the person is told so.
 */
import type { NodeId } from '../../base/ids.js';
import {
  departedMembers,
  neededMembers,
  sameMember,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../map/cluster-map.js';
import { departedThatMayReturn, mayReturn } from '../map/former-members.js';
import type { UnavailableGroup } from '../leases/heartbeat.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isGone, leaseIsOver, lives, type Observations } from '../map/observations.js';
import { successorOf, journalsToRollBackTo } from './saved-copies.js';

/** What declaring a loss would do to one data position. */
export type PositionFate =
  /** Its holder is there: nothing is lost. */
  | 'kept'
  /** A parity holder leads: the newest writes, and what the survivors can still decode, are kept. */
  | 'decoded'
  /** Nobody knows anything of it: it begins empty. */
  | 'emptied';

/** What declaring the loss of a group would do now. */
export interface LossPreview extends UnavailableGroup {
  readonly survivors: readonly GroupMember[];
  /** By data position. */
  readonly fates: readonly PositionFate[];
  /** Holders of positions that would begin empty, and are not up: the loss cannot be declared before. */
  readonly missing: readonly NodeId[];
}

/** Under `--on-loss reset`, how many heartbeat timeouts a silent member is waited for. */
const RESET_PATIENCE_TIMEOUTS = 10;

/** @param groups that are looked at */
export function unavailableGroupsOf(
  { k, groups: all }: ClusterMap,
  observed: Observations,
  groups: readonly Group[] = all,
): readonly UnavailableGroup[] {
  return groups.flatMap((group) => unavailabilityOf(group, k, observed) ?? []);
}

/** Undefined while the group has enough members up. */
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
  const over = down.filter((member) => !mayReturn(observed, group, member)).map(({ nodeId }) => nodeId);
  const silent = [...down.filter((member) => mayReturn(observed, group, member)), ...absent].map(
    ({ nodeId }) => nodeId,
  );
  // A departed member that is absent does not count here, so that an operator can declare the loss without it.
  const isLost = group.inSync.length - over.length + returned < needed && !isUndoDue(group, k, observed);
  return { group: group.id, epoch: group.epoch, over, silent, isLost };
}

/** I32: too few members are up or may return, and enough of their journals have been read. */
export function isUndoDue(group: Group, k: number, observed: Observations): boolean {
  if (journalsToRollBackTo(observed, group, k).length === 0) return false;
  const whole = group.inSync.filter((member) => mayReturn(observed, group, member));
  const returned = departedMembers(group).filter((member) => successorOf(observed, group, member) !== undefined);
  return whole.length + returned.length < neededMembers(group, k);
}

/** Undefined unless the group is lost, damaged included. */
function lossOf(group: Group, k: number, observed: Observations): UnavailableGroup | undefined {
  const trouble = unavailabilityOf(group, k, observed);
  if (trouble !== undefined) return trouble.isLost ? trouble : undefined;
  if (!group.inSync.every((member) => lives(observed, member))) return undefined;
  const { id, epoch, inSync } = group;
  const isDamaged = inSync.some(({ nodeId }) =>
    observed.nodes.get(nodeId)?.heartbeat.damaged.some((told) => told.group === id && told.epoch === epoch),
  );
  return isDamaged ? { group: id, epoch, over: [], silent: [], isLost: true } : undefined;
}

/** What declaring the loss of each lost group would do. */
export function previewLosses(map: ClusterMap, observed: Observations): readonly LossPreview[] {
  return map.groups.flatMap((group) => {
    const trouble = lossOf(group, map.k, observed);
    return trouble === undefined ? [] : [previewLoss(group, map.k, trouble, observed)];
  });
}

function previewLoss(group: Group, k: number, trouble: UnavailableGroup, observed: Observations): LossPreview {
  const survivors = group.inSync.filter((member) => !isGone(observed, member));
  const stays = (nodeId: NodeId): boolean => survivors.some((member) => member.nodeId === nodeId);
  const keepsIndexes = group.holders.slice(k).some(stays);
  const dataHolders = group.holders.slice(0, k);
  // Of what is damaged it is not known here whose it is.
  const isDamaged = survivors.length === group.inSync.length;
  const fates = dataHolders.map((holder) => {
    if (isDamaged) return 'decoded';
    return stays(holder) ? 'kept' : keepsIndexes ? 'decoded' : 'emptied';
  });
  const missing = dataHolders.filter((holder, position) => fates[position] === 'emptied' && !isAlive(observed, holder));
  return { ...trouble, survivors, fates, missing };
}

/** Undefined unless the group is lost, that may be declared, and all that it takes is the case. */
export function planAcceptLoss(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const trouble = lossOf(group, map.k, observed);
  if (trouble === undefined) return undefined;
  const isAsked = observed.acceptedLosses.some(({ group: id, epoch }) => id === group.id && epoch === group.epoch);
  if (!isAsked && !isResetDue(group, map.k, trouble, observed)) return undefined;
  const { survivors, fates, missing } = previewLoss(group, map.k, trouble, observed);
  const isUnheard = survivors.some((member) => !lives(observed, member));
  const leaves = group.inSync.filter((member) => !survivors.some((other) => sameMember(other, member)));
  const leasesRun = leaves.some((member) => !leaseIsOver(observed, group, member));
  if (isUnheard || leasesRun || missing.length > 0) return undefined;
  const beginners = group.holders.slice(0, map.k).flatMap((nodeId, position) => {
    const incarnation = observed.nodes.get(nodeId)?.incarnation;
    return fates[position] === 'emptied' && incarnation !== undefined ? [{ nodeId, incarnation }] : [];
  });
  return { type: 'accept-loss', group: group.id, epoch: group.epoch, survivors, beginners };
}

/** Undefined unless somebody has taken note of the last loss of the group. */
export function planAcknowledgement(group: Group, { acknowledgedLosses }: Observations): MapCommand | undefined {
  const { id, loss, lossGeneration } = group;
  const isNoted = acknowledgedLosses.some((noted) => noted.group === id && noted.lossGeneration === lossGeneration);
  return isNoted && loss !== 'none' ? { type: 'acknowledge-loss', group: id, lossGeneration } : undefined;
}

function isResetDue(group: Group, k: number, { over, silent }: UnavailableGroup, observed: Observations): boolean {
  // Only an operator gives up a group that departed members could still complete with their images.
  const departed = departedThatMayReturn(group, observed).length;
  if (over.length > 0 && group.inSync.length - over.length + departed >= neededMembers(group, k)) return false;
  const { nowMs, leadsSinceMs, nodes, timings, lossPolicy } = observed;
  const patienceMs = RESET_PATIENCE_TIMEOUTS * timings.heartbeatTimeoutMs;
  const isAwaited = silent.some((id) => nowMs - (nodes.get(id)?.lastHeardMs ?? leadsSinceMs) < patienceMs);
  return lossPolicy === 'reset' && !isAwaited;
}
