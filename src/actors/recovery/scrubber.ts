/**
 * Scrubs all data on this node by checking each stripe (stripe-check.ts), one at a time and at a limited byte rate. A
 * pass runs automatically once per interval, or immediately on request. Single stripes are checked when a rebuild has
 * made them suspect. The scrubber also folds in the segments that parity shards owe. LocalGroups owns one instance per
 * node.
 */
import { errorFields, type Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { ScrubProgress, ScrubRun } from '../../service/scrub-run.js';
import type { Finding, StripeFindings } from './stripe-check.js';

/** The scrubber's view of one of this node's groups. */
export interface ScrubbedGroup {
  readonly group: number;
  /** Whether requests are waiting for segments of this group. */
  readonly isBusy: boolean;
  /** Returns the numbers of the stripes whose local shards owe segments. */
  incompleteStripes(): readonly number[];
  stripes(): readonly number[];
  check(stripe: number): Promise<StripeFindings>;
  /** Folds in the owed segments, and resolves with the number of bytes folded. */
  foldMissing(stripe: number): Promise<number>;
}

export interface ScrubberDeps {
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The interval between passes. 0 disables automatic passes. */
  readonly intervalMs: number;
  groups(): Iterable<ScrubbedGroup>;
}

interface StripeToCheck {
  readonly group: ScrubbedGroup;
  readonly stripe: number;
  /** The number of shards already repaired in a pass that could not check the rest of the stripe. */
  readonly mended: number;
}

interface Pass extends ScrubRun {
  bytesPerSecond: number;
  progress: ScrubProgress;
}

/** The rate of an automatic background pass. */
const BACKGROUND_BYTES_PER_SECOND = 8 * 1024 * 1024;
/** The rate of a requested pass, and of folding in owed segments. */
const EAGER_BYTES_PER_SECOND = 64 * 1024 * 1024;
/** How long a background pass pauses while requests are waiting for rebuilds. */
const BUSY_PAUSE_MS = 50;
/**
 * Up to MAX_RECHECKS stripes that could not be checked are retried at the end of a pass, after a delay, for up to
 * MAX_CHECKS attempts. Stripes that changed during their check have settled by then. A larger number means that something is
 * missing that will not return soon.
 */
const MAX_RECHECKS = 64;
const MAX_CHECKS = 3;
/**
 * The retry delay for owed segments that are unavailable, and the minimum interval between suspicions accepted for one
 * stripe.
 */
const RETRY_MS = 2_000;
/** The maximum number of queued suspect stripes. The next pass finds the others. */
const MAX_SUSPECTS = 256;

const NOTHING: ScrubProgress = {
  stripes: 0,
  stripesDone: 0,
  shards: 0,
  bytes: 0,
  mended: 0,
  unmended: 0,
  unchecked: 0,
};

export class Scrubber {
  private readonly deps: ScrubberDeps;
  private pass: Pass | undefined;
  private nextPassMs: number;
  /**
   * The suspect stripes, keyed by group and stripe, with the time they became suspect. Checked stripes remain for a
   * while.
   */
  private readonly suspects = new Map<string, { group: number; stripe: number; atMs: number; isChecked: boolean }>();
  private isRepairing = false;
  /** The earliest time to retry the pending folds. `refolds` selects the one to continue with. */
  private refoldAtMs = 0;
  private refolds = 0;
  private stopped = false;

  constructor(deps: ScrubberDeps) {
    this.deps = deps;
    this.nextPassMs = deps.scheduler.nowMs() + deps.intervalMs;
  }

  /** Starts a full pass now, or speeds up the pass in progress. */
  run(): ScrubRun {
    return this.begin(EAGER_BYTES_PER_SECOND);
  }

  /** Queues a stripe for checking, because a shard from this node was part of a rebuild with a wrong result. */
  suspect(group: number, stripe: number): void {
    const name = `${group}/${stripe}`;
    if (this.suspects.has(name) || this.suspects.size >= MAX_SUSPECTS) return;
    this.suspects.set(name, { group, stripe, atMs: this.deps.scheduler.nowMs(), isChecked: false });
    this.maybeRepair();
  }

  /** Advances scrubbing and repair. Call it every few milliseconds. */
  tick(): void {
    const { scheduler, intervalMs } = this.deps;
    const nowMs = scheduler.nowMs();
    for (const [name, { atMs, isChecked }] of this.suspects) {
      if (isChecked && nowMs - atMs >= RETRY_MS) this.suspects.delete(name);
    }
    this.maybeRepair();
    if (intervalMs > 0 && nowMs >= this.nextPassMs && this.pass === undefined) {
      this.begin(BACKGROUND_BYTES_PER_SECOND);
    }
  }

  stop(): void {
    this.stopped = true;
  }

  private begin(bytesPerSecond: number): ScrubRun {
    if (this.pass !== undefined) {
      this.pass.bytesPerSecond = Math.max(this.pass.bytesPerSecond, bytesPerSecond);
      return this.pass;
    }
    const { scheduler, intervalMs } = this.deps;
    this.nextPassMs = scheduler.nowMs() + intervalMs;
    const work = [...this.deps.groups()].flatMap((group) =>
      group.stripes().map((stripe) => ({ group, stripe, mended: 0 })),
    );
    const done = Promise.resolve().then(() => this.runPass(pass, work));
    const pass: Pass = { bytesPerSecond, progress: { ...NOTHING, stripes: work.length }, done };
    this.pass = pass;
    return pass;
  }

  private async runPass(pass: Pass, work: readonly StripeToCheck[]): Promise<ScrubProgress> {
    try {
      let left = work;
      for (let attempt = 1; left.length > 0 && !this.stopped; attempt++) {
        if (attempt > 1) await this.pause(RETRY_MS);
        left = await this.checkAll(pass, left, attempt < MAX_CHECKS ? MAX_RECHECKS : 0);
      }
    } finally {
      this.pass = undefined;
    }
    const { progress } = pass;
    if (this.stopped) return progress;
    const isClean = progress.mended + progress.unmended + progress.unchecked === 0;
    this.deps.logger[isClean ? 'info' : 'warn']({ ...progress }, 'scrub completed');
    return progress;
  }

  /**
   * Resolves with at most `maxLeft` stripes that could not be checked and may be retried. All others are counted in the
   * progress by then.
   */
  private async checkAll(pass: Pass, work: readonly StripeToCheck[], maxLeft: number): Promise<StripeToCheck[]> {
    const { scheduler } = this.deps;
    const left: StripeToCheck[] = [];
    let dueMs = scheduler.nowMs();
    for (const { group, stripe, mended } of work) {
      while (pass.bytesPerSecond === BACKGROUND_BYTES_PER_SECOND && group.isBusy && !this.stopped) {
        await this.pause(BUSY_PAUSE_MS);
      }
      if (this.stopped) return [];
      const { findings, bytes } = await this.checked(group, stripe);
      if (findings.includes('unchecked') && left.length < maxLeft) {
        left.push({ group, stripe, mended: mended + count(findings, 'mended') });
      } else {
        pass.progress = added(pass.progress, findings, bytes, mended);
      }
      dueMs = Math.max(dueMs, scheduler.nowMs() - 1000) + (bytes / pass.bytesPerSecond) * 1000;
      // The pause lets other work run even if no delay is due.
      await this.pause(Math.max(0, dueMs - scheduler.nowMs()));
    }
    return left;
  }

  private async checked(group: ScrubbedGroup, stripe: number): Promise<StripeFindings> {
    const { metrics, logger } = this.deps;
    try {
      const checked = await group.check(stripe);
      for (const finding of checked.findings) metrics.counter('scrubbedShards', { finding }).add();
      return checked;
    } catch (error) {
      logger.error({ group: group.group, stripe, ...errorFields(error) }, 'a stripe could not be checked');
      return { findings: ['unchecked'], bytes: 0 };
    }
  }

  /** Processes pending folds and suspect stripes, one stripe at a time. */
  private maybeRepair(): void {
    if (this.isRepairing || this.stopped) return;
    const repairTask = this.nextSuspect() ?? this.nextIncomplete();
    if (repairTask === undefined) return;
    this.isRepairing = true;
    void repairTask().then((bytes) => {
      this.deps.scheduler.after((bytes / EAGER_BYTES_PER_SECOND) * 1000, () => {
        this.isRepairing = false;
        this.maybeRepair();
      });
    });
  }

  private nextSuspect(): (() => Promise<number>) | undefined {
    for (const suspect of this.suspects.values()) {
      if (suspect.isChecked) continue;
      suspect.isChecked = true;
      suspect.atMs = this.deps.scheduler.nowMs();
      const group = [...this.deps.groups()].find((each) => each.group === suspect.group);
      if (group === undefined) continue;
      return async () => (await this.checked(group, suspect.stripe)).bytes;
    }
    return undefined;
  }

  private nextIncomplete(): (() => Promise<number>) | undefined {
    const { scheduler, logger } = this.deps;
    if (scheduler.nowMs() < this.refoldAtMs) return undefined;
    const incompleteStripes = [...this.deps.groups()].flatMap((group) =>
      group.incompleteStripes().map((stripe) => ({ group, stripe })),
    );
    const next = incompleteStripes[this.refolds++ % incompleteStripes.length];
    if (next === undefined) return undefined;
    const { group, stripe } = next;
    return async () => {
      let bytes = 0;
      try {
        bytes = await group.foldMissing(stripe);
      } catch (error) {
        logger.error({ group: group.group, stripe, ...errorFields(error) }, 'a parity shard could not be recomputed');
      }
      if (bytes === 0) this.refoldAtMs = scheduler.nowMs() + RETRY_MS / incompleteStripes.length;
      return bytes;
    };
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (ms > 0) this.deps.scheduler.after(ms, resolve);
      else this.deps.scheduler.nextIteration(resolve);
    });
  }
}

function count(findings: readonly Finding[], finding: Finding): number {
  return findings.filter((each) => each === finding).length;
}

/** @param mended The number of the stripe's shards that were repaired in an earlier check and are correct now. */
function added(progress: ScrubProgress, findings: readonly Finding[], bytes: number, mended: number): ScrubProgress {
  return {
    ...progress,
    stripesDone: progress.stripesDone + 1,
    shards: progress.shards + findings.length,
    bytes: progress.bytes + bytes,
    mended: progress.mended + mended + count(findings, 'mended'),
    unmended: progress.unmended + count(findings, 'unmended'),
    unchecked: progress.unchecked + count(findings, 'unchecked'),
  };
}
