/**
 * Reports lost groups to the operator and accepts the operator's decisions while this node is leader
 * (cluster/loss/loss-plan.ts). Decisions are passed to the planner, which declares a loss as soon as that is allowed.
 */
import { DcacheError } from '../../../base/errors.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { type LossPreview, withRollBack } from '../../../core/cluster/loss/loss-plan.js';
import { type ClusterMap, type Group, groupOf } from '../../../core/cluster/map/cluster-map.js';
import type { NodeObserver } from '../../../core/cluster/map/node-observer.js';
import type { AcceptedLoss } from '../../../core/cluster/map/observations.js';
import { AppliedWaiters } from '../raft/applied-waiters.js';

export interface DataLossesDeps {
  readonly monitor: NodeObserver;
  readonly scheduler: Scheduler;
  readonly map: () => ClusterMap;
  /** Called when a request may have changed the plan. */
  readonly onRequest: () => void;
}

export class DataLosses {
  private readonly deps: DataLossesDeps;
  private readonly waiters: AppliedWaiters;

  constructor(deps: DataLossesDeps) {
    this.deps = deps;
    this.waiters = new AppliedWaiters(deps.scheduler);
  }

  /** Previews the effect of declaring the loss of the lost groups now. The result is empty if no group is lost. */
  preview(): readonly LossPreview[] {
    return this.deps.monitor.previewLosses(this.deps.scheduler.nowMs());
  }

  /**
   * Declares the losses of these groups. Resolves when the declaration has been applied. Rejects with INVALID_ARGUMENT
   * if the preview is out of date, and with NOT_ENOUGH_NODES while a node that must start empty is down.
   * @param losses The losses as returned by `preview`.
   */
  async accept(losses: readonly AcceptedLoss[]): Promise<void> {
    const known = this.preview();
    for (const { group, epoch, rollBackTo } of losses) {
      const loss = known.find((other) => other.group === group && other.epoch === epoch);
      const decided = loss && withRollBack(loss, rollBackTo);
      if (decided === undefined) {
        const message = `group ${group} has changed since the loss was previewed; preview it again`;
        throw new DcacheError('INVALID_ARGUMENT', message);
      }
      if (decided.missing.length > 0) {
        const message = `group ${group} restarts empty on ${decided.missing.join(', ')}, which must be up: start it first`;
        throw new DcacheError('NOT_ENOUGH_NODES', message);
      }
    }
    const isOver = ({ group, epoch }: AcceptedLoss): boolean => (this.group(group)?.epoch ?? 0) > epoch;
    this.deps.monitor.acceptLosses(losses);
    this.deps.onRequest();
    await this.waiters.until(() => losses.every(isOver));
  }

  /**
   * Acknowledges the losses recorded in the map, so that they are no longer reported. Resolves when that has been
   * applied.
   */
  async acknowledge(): Promise<void> {
    const message = this.deps.map().groups.filter(({ loss }) => loss !== 'none');
    const acknowledged = message.map(({ id: group, lossGeneration }) => ({ group, lossGeneration }));
    this.deps.monitor.acknowledgeLosses(acknowledged);
    this.deps.onRequest();
    await this.waiters.until(() =>
      acknowledged.every(({ group, lossGeneration }) => {
        const now = this.group(group);
        return now === undefined || now.loss === 'none' || now.lossGeneration !== lossGeneration;
      }),
    );
  }

  onApplied(): void {
    this.waiters.onApplied();
  }

  stop(): void {
    this.waiters.onLeadershipLost();
  }

  private group(id: number): Group | undefined {
    return groupOf(this.deps.map(), id);
  }
}
