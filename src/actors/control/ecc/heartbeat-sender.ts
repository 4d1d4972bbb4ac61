/**
 * Sends periodic heartbeats with the main thread's report to the Raft leader, and publishes the leases that come back
 * (docs/internals/replication.md). It runs on every node, including the leader.
 *
 * A lease counts from the sending of its heartbeat. While the main thread hangs, no heartbeats are sent: the lease
 * expires, and the leader removes this node from its groups.
 */
import type { Logger } from '../../../base/log.js';
import type { Liveness } from '../../../base/progress.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { EccTimings } from '../../../core/cluster/leases/ecc-timings.js';
import {
  EMPTY_REPORT,
  sameRequests,
  type DataReport,
  type GroupEpoch,
  type UnavailableGroup,
  type Heartbeat,
  type HeartbeatReply,
} from '../../../core/cluster/leases/heartbeat.js';
import { LeaseHolder, type HeldLease } from '../../../core/cluster/leases/lease-holder.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import { MainWatchdog } from '../main-watchdog.js';
import { PiggybackTimer } from '../piggyback-timer.js';

export interface HeartbeatSenderDeps {
  readonly self: GroupMember;
  readonly zone: string;
  /** The saved incarnations to report until the main thread's first report. */
  readonly resumes?: DataReport['resumes'] | undefined;
  readonly timings: EccTimings;
  /** The interval between heartbeats if nothing else wakes this thread. */
  readonly maxDelayMs: number;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** See ControlDeps. */
  readonly mainLiveness: () => Liveness;
  readonly isMainRunnable?: (() => boolean) | undefined;
  /** No heartbeats are sent while a write to the Raft log is overdue (I38). */
  readonly isLogOverdue: () => boolean;
  /** Returns the leader's raft id, or 0 while no leader is known. */
  readonly leader: () => number;
  /** Sends a heartbeat, which may be lost. */
  send(leader: number, heartbeat: Heartbeat): void;
  publishLease(lease: HeldLease): void;
  onReleased(groups: readonly GroupEpoch[]): void;
  onHandOver(groups: readonly GroupEpoch[]): void;
  onLeaveRefused(): void;
  /** Called when the leader's list of groups with too few running members has changed. */
  onUnavailableGroups(groups: readonly UnavailableGroup[]): void;
  /** Called when the leader's list of the primaries that this node cannot reach has changed. */
  onUnreachable(primaries: HeartbeatReply['unreachable']): void;
  /** Called when the leader's list of the groups that wait for room has changed. */
  onAwaitingRoom(groups: readonly GroupEpoch[]): void;
}

export class HeartbeatSender {
  private readonly deps: HeartbeatSenderDeps;
  private readonly leases: LeaseHolder;
  private readonly mainWatchdog: MainWatchdog;
  private report: DataReport;
  private isStopped = false;
  /**
   * An incarnation may replace another only once the journal names it. The main thread reports nothing until then
   * (I31).
   */
  private waitsForJournal: boolean;
  private reportedUnavailableGroups = '[]';
  private reportedUnreachable = '';
  private reportedAwaitingRoom = '[]';
  private reachesAllSinceMs: number | undefined;
  private answeredIn = 0;
  private readonly timer: PiggybackTimer;

  constructor(deps: HeartbeatSenderDeps) {
    this.deps = deps;
    this.report = { ...EMPTY_REPORT, resumes: deps.resumes ?? [] };
    this.waitsForJournal = this.report.resumes.some(({ isJournaled }) => isJournaled);
    this.leases = new LeaseHolder(deps.self.incarnation);
    const { mainLiveness, timings, maxDelayMs, logger, scheduler } = deps;
    this.timer = new PiggybackTimer(scheduler, { periodMs: timings.heartbeatMs, maxDelayMs }, () =>
      this.sendHeartbeat(),
    );
    this.mainWatchdog = new MainWatchdog(
      mainLiveness,
      timings.leaseMs,
      (isHung) => {
        if (isHung)
          logger.error(
            { leaseMs: timings.leaseMs },
            'the main thread hangs: heartbeats are suspended, so the lease will expire',
          );
        else logger.info({}, 'the main thread is responsive again: heartbeats resume');
      },
      deps.isMainRunnable,
    );
  }

  start(): void {
    this.timer.start();
  }

  /** Sends a heartbeat if one is nearly due, since this thread is awake anyway. */
  onAwake(): void {
    this.timer.onAwake();
  }

  stop(): void {
    this.isStopped = true;
    this.timer.stop();
  }

  /** Sets the main thread's report for future heartbeats. Changes that other nodes wait for are sent immediately. */
  onReport(report: DataReport): void {
    const isNew = this.waitsForJournal || !sameRequests(report, this.report);
    this.waitsForJournal = false;
    // A stopping node hands over one group at a time, and each map change lets it begin the next.
    const isNextHandover = report.leaving && report.mapIndex > this.report.mapIndex;
    this.report = report;
    if (isNew || isNextHandover) this.sendHeartbeat();
  }

  /** Sends a heartbeat immediately to a new leader, which knows nothing about this node. */
  onLeader(): void {
    this.sendHeartbeat();
  }

  onReply(reply: HeartbeatReply): void {
    const lease = this.leases.onReply(reply);
    if (lease !== undefined) this.deps.publishLease(lease);
    if (reply.letGo.length > 0) this.deps.onReleased(reply.letGo);
    if (reply.handOver.length > 0) this.deps.onHandOver(reply.handOver);
    if (reply.leaveRefused) this.deps.onLeaveRefused();
    if (reply.incarnation === this.deps.self.incarnation && reply.term > this.answeredIn) {
      this.answeredIn = reply.term;
      // The leader grants a lease only after another heartbeat has confirmed this incarnation.
      if (reply.leaseMs === 0) this.sendHeartbeat();
    }
    this.onUnreachable(reply.unreachable);
    const awaitingRoom = JSON.stringify(reply.awaitingRoom);
    if (awaitingRoom !== this.reportedAwaitingRoom) this.deps.onAwaitingRoom(reply.awaitingRoom);
    this.reportedAwaitingRoom = awaitingRoom;
    const groups = JSON.stringify(reply.troubles);
    if (groups === this.reportedUnavailableGroups) return;
    this.reportedUnavailableGroups = groups;
    this.deps.onUnavailableGroups(reply.troubles);
  }

  /** A new leader must time the broken links again, so an empty list counts only after it has had time for that. */
  private onUnreachable(primaries: HeartbeatReply['unreachable']): void {
    const nowMs = this.deps.scheduler.nowMs();
    this.reachesAllSinceMs = primaries.length > 0 ? undefined : (this.reachesAllSinceMs ?? nowMs);
    if (nowMs - (this.reachesAllSinceMs ?? -Infinity) < 2 * this.deps.timings.linkTimeoutMs) return;
    const text = primaries.join(' ');
    if (text !== this.reportedUnreachable) this.deps.onUnreachable(primaries);
    this.reportedUnreachable = text;
  }

  private sendHeartbeat(): void {
    const { scheduler, self, zone } = this.deps;
    const leader = this.deps.leader();
    const nowMs = scheduler.nowMs();
    if (this.isStopped || this.waitsForJournal) return;
    if (this.mainWatchdog.checkHung(nowMs) || this.deps.isLogOverdue() || leader === 0) return;
    const sequence = this.leases.begin(nowMs);
    const longStepMs = this.mainWatchdog.longStepMs || undefined;
    this.deps.send(leader, { ...this.report, ...self, zone, sequence, answeredIn: this.answeredIn, longStepMs });
  }
}
