/**
 * Steps only those groups of a node that have pending work, once per event-loop iteration. With many groups, most
 * requests touch few of them.
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { MemoryReclaim } from './memory-reclaim.js';

/** The part of LocalGroup that this module uses. */
export interface SteppingGroup {
  /** Whether the group will step in this event-loop iteration. */
  isDue: boolean;
  /** Returns whether partition services were added or removed. */
  step(nowMs: number): boolean;
  readonly handOver: { step(nowMs: number): boolean };
  readonly replica: { readonly waitsToCommit: boolean };
}

export interface GroupStepsDeps {
  readonly scheduler: Scheduler;
  readonly reclaim: Pick<MemoryReclaim, 'isInProgress' | 'step'>;
  /** Called when a partition's service has been created or removed on this node. */
  onRolesChanged(): void;
  /**
   * Called when the Raft leader must act: a group has been released in a graceful handover, or a commit is waiting for
   * the leader.
   */
  onReportDue(): void;
}

export class GroupSteps {
  stopped = false;
  readonly deps: GroupStepsDeps;
  private due: readonly SteppingGroup[] = NO_ITEMS;

  constructor(deps: GroupStepsDeps) {
    this.deps = deps;
  }

  later(group: SteppingGroup): void {
    if (group.isDue) return;
    group.isDue = true;
    this.due = appended(this.due, group);
    if (this.due.length === 1) this.deps.scheduler.whenBatched(this.stepDue);
  }

  remove(left: SteppingGroup): void {
    this.due = this.due.filter((group) => group !== left);
  }

  /** Steps the groups now. Any follow-up work is left for the next event-loop iteration. */
  now(groups: readonly SteppingGroup[]): void {
    if (this.stopped) return;
    const { scheduler, reclaim } = this.deps;
    const nowMs = scheduler.nowMs();
    let rolesChanged = false;
    let isReportDue = false;
    for (const group of groups) {
      if (group.step(nowMs)) rolesChanged = true;
      if (group.handOver.step(nowMs) || group.replica.waitsToCommit) isReportDue = true;
    }
    if (rolesChanged) this.deps.onRolesChanged();
    if (isReportDue) this.deps.onReportDue();
    if (reclaim.isInProgress) reclaim.step();
  }

  private readonly stepDue = (): void => {
    const { due } = this;
    this.due = NO_ITEMS;
    for (const group of due) group.isDue = false;
    this.now(due);
  };
}
