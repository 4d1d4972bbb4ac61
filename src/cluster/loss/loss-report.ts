/** This module reports to operators and clients what declaring a loss would do to a group. It is pure. */
import type { GroupEpoch } from '../leases/heartbeat.js';
import type { LossPreview } from './loss-plan.js';

export interface GroupLossReport extends GroupEpoch {
  /**
   * The node ids of the members that cannot return with their data, of those that do not respond, and of those that
   * stay.
   */
  readonly over: readonly string[];
  readonly silent: readonly string[];
  readonly survivors: readonly string[];
  /** The PositionFate of each data position. */
  readonly fates: readonly string[];
  /** The nodes that are down and must be up before the loss can be declared. */
  readonly missing: readonly string[];
}

export function reportLoss({ group, epoch, over, silent, survivors, fates, missing }: LossPreview): GroupLossReport {
  return { group, epoch, over, silent, survivors: survivors.map(({ nodeId }) => nodeId), fates, missing };
}
