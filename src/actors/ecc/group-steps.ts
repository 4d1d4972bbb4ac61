/** Lets those groups of a node step in which something has happened, once a turn: with many groups, most requests concern few of them. */
import type { Scheduler } from '../runtime/scheduler.js';
import type { MemoryReclaim } from './memory-reclaim.js';

/** What is seen here of a LocalGroup. */
interface SteppingGroup {
  /** It will step in this turn. */
  isDue: boolean;
  /** Whether services have come or gone. */
  step(nowMs: number): boolean;
  readonly handOver: { step(nowMs: number): boolean };
  readonly replica: { readonly waitsToCommit: boolean };
}

export interface GroupStepsDeps {
  readonly scheduler: Scheduler;
  readonly reclaim: Pick<MemoryReclaim, 'isInProgress' | 'step'>;
  /** A partition has, or has lost, its service here. */
  onRoles(): void;
  /** The Raft leader has to act: a group has been let go of as planned, or a commit waits for it. */
  onReportDue(): void;
}

export class GroupSteps {
  stopped = false;
  readonly deps: GroupStepsDeps;
  private due: SteppingGroup[] = [];

  constructor(deps: GroupStepsDeps) {
    this.deps = deps;
  }

  later(group: SteppingGroup): void {
    if (group.isDue) return;
    group.isDue = true;
    if (this.due.push(group) === 1) this.deps.scheduler.whenGathered(this.stepDue);
  }

  forget(left: SteppingGroup): void {
    this.due = this.due.filter((group) => group !== left);
  }

  /** What that leads to here is for the next turn. */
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
    if (rolesChanged) this.deps.onRoles();
    if (isReportDue) this.deps.onReportDue();
    if (reclaim.isInProgress) reclaim.step();
  }

  private readonly stepDue = (): void => {
    const { due } = this;
    this.due = [];
    for (const group of due) group.isDue = false;
    this.now(due);
  };
}
