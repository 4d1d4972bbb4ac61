/**
 * Gracefully hands over this node's primary roles in one group (cluster/placement/planned-hand-over.ts): it reports
 * the use of their keys, drains the partitions and then releases them. Reads are served until then. Writes wait in their service and are forwarded once
 * another node is primary.
 *
 * If draining takes too long, for example because a replica hangs, the partitions resume serving until the leader asks
 * again in its next reply. A planned handover must not cause an outage.
 */
import type { Logger } from '../../base/log.js';
import type { Replica } from '../../core/replication/replica.js';
import type { PartitionService } from './partition/partition-service.js';

/** The drain timeout, which allows for several round trips between busy nodes. */
const MAX_WAIT_MS = 500;
/** How long draining waits for the use reports. The partitions serve meanwhile. */
const MAX_REPORT_MS = 2_000;

interface HandOverDeps {
  readonly group: number;
  readonly replica: Pick<Replica, 'epoch' | 'letGo'>;
  readonly logger: Logger;
  /** Returns the services of the partitions for which this node is primary. */
  services(): Iterable<Pick<PartitionService, 'drain' | 'resume' | 'isDrained'>>;
  /** Returns whether the writes in flight can no longer be committed on this node. */
  isStuck?(): boolean;
  /** Starts the use reports (use-reports.ts). */
  reportUse(): void;
  isReportingUse(): boolean;
}

export class HandOver {
  private readonly deps: HandOverDeps;
  /** The epoch in which the group is being handed over, or 0 if no handover is in progress. */
  private epoch = 0;
  private sinceMs = 0;
  private stage: 'reporting' | 'draining' | 'relinquished' = 'reporting';
  /** A repeated handover sends no reports, since they may be what delayed the first one. */
  private reportedEpoch = 0;

  constructor(deps: HandOverDeps) {
    this.deps = deps;
  }

  /** Whether a handover is requested. Otherwise `step` has nothing to do. */
  get isRequested(): boolean {
    return this.epoch !== 0;
  }

  begin(epoch: number, nowMs: number): void {
    const isOtherEpoch = epoch !== this.deps.replica.epoch;
    if (isOtherEpoch) return;
    const hasStarted = epoch === this.epoch;
    if (hasStarted) return;
    this.epoch = epoch;
    this.sinceMs = nowMs;
    this.stage = 'reporting';
    if (this.reportedEpoch !== epoch) this.deps.reportUse();
    this.reportedEpoch = epoch;
    this.maybeDrain(nowMs);
  }

  private maybeDrain(nowMs: number): void {
    const mayWait = nowMs - this.sinceMs < MAX_REPORT_MS && this.deps.isStuck?.() !== true;
    if (mayWait && this.deps.isReportingUse()) return;
    this.stage = 'draining';
    this.sinceMs = nowMs;
    for (const service of this.deps.services()) service.drain();
  }

  /**
   * Advances the handover. Call it after commits, after map changes, and every few milliseconds.
   * @returns Whether this call released the group.
   */
  step(nowMs: number): boolean {
    if (!this.isRequested) return false;
    const { group, replica, logger } = this.deps;
    const { epoch } = this;
    const isOver = replica.epoch !== this.epoch;
    if (isOver) return this.end();
    if (this.stage === 'reporting') this.maybeDrain(nowMs);
    if (this.stage !== 'draining') return false;
    const drainMs = Math.round(nowMs - this.sinceMs);
    if (this.deps.isStuck?.() === true || [...this.deps.services()].every(({ isDrained }) => isDrained)) {
      this.stage = 'relinquished';
      replica.letGo(epoch);
      logger.info({ group, epoch, drainMs }, 'handed over a group');
      return true;
    }
    if (drainMs < MAX_WAIT_MS) return false;
    logger.warn(
      { group, epoch, drainMs },
      'a graceful handover timed out: this node serves the group until the next request for it',
    );
    return this.end();
  }

  private end(): false {
    this.epoch = 0;
    for (const service of this.deps.services()) service.resume();
    return false;
  }
}
