/**
 * This module derives data losses from the map, so that a node can report them and a loss never passes as an ordinary
 * miss. It is pure.
 */
import type { NodeId } from '../../../base/ids.js';
import { type ClusterMap, groupOf, inSyncMember, type LossNotice } from '../map/cluster-map.js';

/** A node's own id and incarnation. */
interface NodeIncarnation {
  readonly nodeId: NodeId;
  readonly incarnation: number;
}

/**
 * Returns the ids of the groups that lost data in the given way between two maps. It includes only groups in which
 * `self` is in sync, so a node that replays the log after a restart does not report losses from before its incarnation.
 */
export function groupsWithLoss(
  notice: Exclude<LossNotice, 'none'>,
  before: ClusterMap | undefined,
  after: ClusterMap,
  self: NodeIncarnation,
): number[] {
  const affected = after.groups.filter((group) => {
    const earlier = (before && groupOf(before, group.id))?.lossGeneration ?? 0;
    const isOwn = inSyncMember(group, self.nodeId)?.incarnation === self.incarnation;
    return isOwn && group.lossGeneration > earlier && group.loss === notice;
  });
  return affected.map(({ id }) => id);
}

/** Returns the number of losses in the history of the cluster. */
export function lossCountOf({ groups, history }: ClusterMap): number {
  return [...groups, ...(history?.droppedLosses ?? [])].reduce((sum, { lossGeneration }) => sum + lossGeneration, 0);
}

export const LOSS_POLICIES = ['wait', 'reset'] as const;
export type LossPolicy = (typeof LOSS_POLICIES)[number];

/**
 * Checks for a loss policy, which determines whether the leader waits for an operator or declares the loss of a group
 * automatically (loss-plan.ts).
 */
export function isLossPolicy(text: string): text is LossPolicy {
  return (LOSS_POLICIES as readonly string[]).includes(text);
}
