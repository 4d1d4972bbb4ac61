/**
 * Does the work of raft mode that no request or event causes: it retries and prunes at an interval, and lets the leader
 * propose maintenance entries.
 */
import type { LogTime } from '../../core/store/log/log-clock.js';
import type { Compression } from '../compression/compression.js';
import type { ControlSubmitter } from './control-submitter.js';
import type { LockedReads } from './locked-reads.js';
import type { LogMaintenance } from './log-maintenance.js';
import type { ReadPath } from './read-path.js';
import type { RequestErrors } from './request-errors.js';
import type { ReservedKeys } from './reserved-keys.js';
import type { RouterDeps } from './router-deps.js';
import type { ScriptPath } from './script-path.js';
import type { StagedPath } from './staged-path.js';
import type { Proposal, WritePath } from './write-path.js';

/** The interval at which expiry and unanswered read-index requests are checked. */
export const HOUSEKEEPING_MS = 50;

interface HousekeepingDeps extends Pick<RouterDeps, 'scheduler' | 'stateMachine' | 'compression'> {
  readonly errors: RequestErrors;
  readonly reads: ReadPath;
  readonly writes: WritePath;
  readonly staged: StagedPath;
  readonly scripts: ScriptPath | undefined;
  readonly lockedReads: LockedReads;
  readonly reserved: ReservedKeys;
  readonly control: ControlSubmitter;
  readonly maintenance: LogMaintenance;
  isLeader(): boolean;
  hasLeader(): boolean;
  /** Whether this leader has taken over, and may add an entry to the log now. */
  mayPropose(): boolean;
  leaderTime(): LogTime;
  unpark(): void;
  flushLater(): void;
}

export class Housekeeping {
  private readonly deps: HousekeepingDeps;
  private cancelTimer: () => void;

  constructor(deps: HousekeepingDeps) {
    this.deps = deps;
    this.cancelTimer = deps.scheduler.after(HOUSEKEEPING_MS, () => this.run());
  }

  stop(): void {
    this.cancelTimer();
  }

  private run(): void {
    const { deps } = this;
    const { scheduler, staged, writes } = deps;
    this.cancelTimer = scheduler.after(HOUSEKEEPING_MS, () => this.run());
    if (deps.reads.isRetryDue(scheduler.nowMs())) deps.flushLater();
    // A leader refuses writes briefly before a handover, and no view change signals that.
    if (deps.hasLeader()) {
      deps.unpark();
      for (const { waiters } of [staged, deps.lockedReads]) waiters.keepAlive(scheduler.nowMs());
    }
    staged.onProgress();
    deps.reserved.pruneStale();
    deps.stateMachine.store.completions.sweep(scheduler.nowMs());
    this.maybeProposeMaintenance();
    // The flush proposes refused writes again, drops abandoned ones and resumes blocked ones.
    if (writes.hasUploads || writes.hasQueue) deps.flushLater();
  }

  maybeRecompress(): void {
    // An invalidated script holds up all writes until no entry is in progress.
    if (this.deps.scripts?.isInvalidated !== true) this.maybeProposeMaintenance();
  }

  maybeProposeMaintenance(): void {
    const { deps } = this;
    const { control, maintenance } = deps;
    const recompression = deps.compression?.recompression;
    if (!deps.isLeader()) return recompression?.onBecameFollower();
    if (!deps.mayPropose() || maintenance.isInProgress || control.isFull) return;
    const proposal = this.maybeEncode(recompression);
    if (proposal !== undefined) control.submit({ proposals: [proposal], reads: [], applied: 0 });
  }

  /** Planning changes no data. If recompression fails, it starts again, and the time advances without it. */
  private maybeEncode(recompression: Compression['recompression'] | undefined): Proposal | undefined {
    const { deps } = this;
    const now = deps.leaderTime();
    try {
      const rewrites = deps.errors.isPaused('maintenance') ? undefined : recompression?.next(deps.scheduler.nowMs());
      return deps.maintenance.maybePropose(
        now,
        rewrites?.filter((write) => !deps.errors.namesQuarantinedKey(write)),
      );
    } catch (error) {
      deps.errors.record(error);
      recompression?.onBecameFollower();
      return deps.maintenance.maybePropose(now, undefined);
    }
  }
}
