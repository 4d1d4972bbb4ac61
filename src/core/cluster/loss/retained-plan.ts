/**
 * This module decides what the copies that removed nodes have retained can do for a group with too few members
 * (docs/internals/recovery.md, I61 and I62). It is pure.
 */
import type { RetainedPartition, RetainedReport, UnavailableGroup } from '../leases/heartbeat.js';
import { type Group, type GroupMember, inSyncMember, membersOf, shardPositionOf } from '../map/cluster-map.js';
import { type CompleteLearner, declaredLearners } from '../map/complete-learners.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isGone, isRemoved, hasLeaseExpired, isMemberAlive, type Observations } from '../map/observations.js';
import { successorOf } from './saved-copies.js';

/** A retained copy to which orphaned partitions can be rolled back. */
export interface RollBackSource {
  readonly member: GroupMember;
  readonly partitions: readonly RetainedPartition[];
  /** The attempt to promote, or undefined while the node is still preparing. */
  readonly ready: CompleteLearner | undefined;
}

interface Retainer {
  readonly member: GroupMember;
  readonly copy: RetainedReport;
}

/** Returns whether the group can continue from a surviving index, without an operator (I61). */
export function isSalvageable(group: Group, k: number, unavailable: UnavailableGroup, observed: Observations): boolean {
  if (!unavailable.isLost || unavailable.silent.length > 0) return false;
  const survivors = group.inSync.filter(({ nodeId }) => !unavailable.over.includes(nodeId));
  const retainsIndexes = survivors.some(({ nodeId }) => shardPositionOf(group, nodeId) >= k);
  return retainsIndexes && survivors.length + retainersOf(group, observed).length >= k;
}

/** Plans the command for a group for which `isSalvageable` holds. */
export function planSalvage(group: Group, { over }: UnavailableGroup, observed: Observations): MapCommand | undefined {
  const isDue = group.inSync.every((member) =>
    over.includes(member.nodeId) ? hasLeaseExpired(observed, group, member) : isMemberAlive(observed, member),
  );
  const survivors = group.inSync.filter(({ nodeId }) => !over.includes(nodeId));
  return isDue ? { type: 'salvage', group: group.id, epoch: group.epoch, survivors } : undefined;
}

/** Returns the orphaned partitions of which the node would be a member, provided that it has retained all of them. */
export function orphansFor(group: Group, k: number, { nodeId }: GroupMember, observed: Observations): number[] {
  const copy = retainersOf(group, observed).find(({ member }) => member.nodeId === nodeId)?.copy;
  if (copy === undefined) return [];
  const shardPosition = shardPositionOf(group, nodeId);
  const orphans = orphansOf(group, k, observed).filter((position) => shardPosition >= k || shardPosition === position);
  return orphans.every((orphan) => copy.partitions.some(({ position }) => position === orphan)) ? orphans : [];
}

/**
 * Chooses the copies for a rollback (I62 c). Data holders need no decoding, so they are preferred if they cover all
 * orphans and no parity holder has a newer state. They also stand in for a parity holder that may never be ready.
 */
export function rollBackSources(group: Group, k: number, observed: Observations): readonly RollBackSource[] {
  const declared = declaredLearners(group, k, observed);
  const sources = retainersOf(group, observed).flatMap(({ member, copy }): RollBackSource[] => {
    const orphans = orphansFor(group, k, member, observed);
    const partitions = copy.partitions.filter(({ position }) => orphans.includes(position));
    const ready = declared.find(
      ({ learner }) => learner.joinIndex === copy.readyJoinIndex && learner.orphans?.join() === orphans.join(),
    );
    return orphans.length === 0 ? [] : [{ member, partitions, ready }];
  });
  const data = sources.filter(({ member }) => shardPositionOf(group, member.nodeId) < k);
  const parity = sources.filter((source) => !data.includes(source));
  if (parity.length === 0) return data;
  const newest = parity.reduce((best, source) => (isNewer(source, best) ? source : best));
  if (newest.ready === undefined && data.length > 0 && hasParityMember(group, k)) return data;
  const isCovered = data.length === newest.partitions.length;
  return isCovered && !data.some((source) => isNewer(newest, source)) ? data : [newest];
}

/**
 * While a partition is orphaned, any parity member is down. The surviving primaries can then neither commit the entries
 * that it has not acknowledged nor make those durable that it has not flushed, and a parity learner waits for both.
 */
function hasParityMember(group: Group, k: number): boolean {
  return group.inSync.some(({ nodeId }) => shardPositionOf(group, nodeId) >= k);
}

/** Returns whether `source` has the later log of some partition that both have, by epoch and then by index. */
function isNewer(source: RollBackSource, other: RollBackSource): boolean {
  return source.partitions.some(({ position, lastEpoch, lastIndex }) =>
    other.partitions.some(
      (older) => older.position === position && (lastEpoch - older.lastEpoch || lastIndex - older.lastIndex) > 0,
    ),
  );
}

function orphansOf(group: Group, k: number, observed: Observations): readonly number[] {
  const isDown = (member: GroupMember): boolean =>
    isGone(observed, member) && successorOf(observed, group, member) === undefined;
  return [...group.acting.keys()].filter((position) => membersOf(group, k, position).every(isDown));
}

function retainersOf(group: Group, observed: Observations): readonly Retainer[] {
  return group.holders.flatMap((nodeId) => {
    const node = observed.nodes.get(nodeId);
    const copy = node?.heartbeat.retained.find((retained) => retained.group === group.id);
    if (node === undefined || copy === undefined || inSyncMember(group, nodeId) !== undefined) return [];
    const isUp = isAlive(observed, nodeId) && !isRemoved(observed, nodeId);
    return isUp ? [{ member: { nodeId, incarnation: node.incarnation }, copy }] : [];
  });
}
