/**
 * Handles the internal errors in one group of a node (docs/internals/containment.md). The core has restarted the primary
 * or frozen the copy when it reports one. The group's next step then records the error and strikes its trigger.
 */
import type { Culprit } from '../../core/cluster/containment/strikes.js';
import type { GroupMember } from '../../core/cluster/map/cluster-map.js';
import type { Replica } from '../../core/replication/replica.js';
import type { ErrorReport } from '../../core/replication/messages.js';
import type { Containment } from '../../service/containment/containment.js';
import { partitionLabel } from './partition-refusals.js';

/** I164 c: an error without a known cause counts as a strike if another has preceded it within this time. */
const RECURRENCE_MS = 60_000;

export interface GroupErrorsDeps {
  readonly group: number;
  readonly self: GroupMember;
  replica(): Replica;
  readonly containment: Containment;
  nowMs(): number;
  /** Schedules a step of the group. */
  onReported(): void;
}

export class GroupErrors {
  private readonly deps: GroupErrorsDeps;
  private readonly reports: ErrorReport[] = [];
  private lastUnexplainedMs = -Infinity;
  private incidents = 0;

  constructor(deps: GroupErrorsDeps) {
    this.deps = deps;
  }

  isReported(error: unknown): boolean {
    return this.reports.some((report) => report.error === error);
  }

  onReport(report: ErrorReport): void {
    this.reports.push(report);
    this.deps.onReported();
  }

  /** Restarts the primary after an error in its service, unless the core has done that. */
  contain(position: number, error: unknown, culprit: Culprit | undefined): void {
    this.deps.replica().restartPrimary(position, error);
    const at = this.reports.findIndex((report) => report.error === error);
    // The error has followed from another one, or comes from a service that has ended.
    if (at < 0) return this.record(error, position);
    this.reports[at] = { ...this.reports[at]!, culprit: this.reports[at]!.culprit ?? culprit };
  }

  /** Records an error that has changed no data. */
  record(error: unknown, position?: number): void {
    this.deps.containment.errors.record(error, 'request', { group: this.deps.group, position });
  }

  /** Call it once the services of the interrupted primaries have been replaced. Returns whether there were errors. */
  step(): boolean {
    const { group, self, containment } = this.deps;
    const replica = this.deps.replica();
    const reports = this.reports.splice(0);
    for (const { position, error, scope, index, culprit } of reports) {
      const summary = containment.errors.record(error, scope, { group, position });
      const partition = partitionLabel({ group, position });
      const id =
        index === undefined
          ? `${self.nodeId} ${self.incarnation} ${group} ${++this.incidents}`
          : `${partition} ${index}`;
      const incident = { id, partition, culprit: culprit ?? 'writes', error: summary };
      if (scope === 'copy') containment.strike({ ...incident, group, wasInSync: replica.isInSync });
      else if (culprit !== undefined || this.isRecurring()) containment.strike(incident);
      const primary = replica.primary(position);
      if (primary?.isInterrupted === true) primary.resume(culprit !== undefined);
    }
    return reports.length > 0;
  }

  private isRecurring(): boolean {
    const beforeMs = this.lastUnexplainedMs;
    this.lastUnexplainedMs = this.deps.nowMs();
    return this.lastUnexplainedMs - beforeMs < RECURRENCE_MS;
  }
}
