/** This module reports to operators and clients what declaring a loss would do to a group. It is pure. */
import type { GroupEpoch, RetainedPartition } from '../leases/heartbeat.js';
import type { LossPreview } from './loss-plan.js';

export interface GroupLossReport extends GroupEpoch {
  /**
   * The node ids of the members that cannot return with their data, of those that do not respond, and of those that
   * stay.
   */
  readonly over: readonly string[];
  readonly silent: readonly string[];
  readonly survivors: readonly string[];
  /** The PositionOutcome of each data position. */
  readonly fates: readonly string[];
  /** The nodes that are down and must be up before the loss can be declared. */
  readonly missing: readonly string[];
  readonly copies: readonly OlderCopy[];
}

/** A state to which a partition can be rolled back instead of being emptied. */
export interface OlderCopy extends Pick<RetainedPartition, 'position' | 'asOfMs' | 'lostRecords'> {
  readonly nodeId: string;
  /** Identifies the copy in a request. It is 0 while the node is still preparing. */
  readonly joinIndex: number;
}

export function reportLoss({
  group,
  epoch,
  over,
  silent,
  survivors,
  fates,
  missing,
  sources,
}: LossPreview): GroupLossReport {
  const copies = sources.flatMap(({ member: { nodeId }, partitions, ready }) => {
    const joinIndex = ready?.learner.joinIndex ?? 0;
    return partitions.map(({ position, asOfMs, lostRecords }) => ({
      position,
      nodeId,
      asOfMs,
      lostRecords,
      joinIndex,
    }));
  });
  return { group, epoch, over, silent, survivors: survivors.map(({ nodeId }) => nodeId), fates, missing, copies };
}
