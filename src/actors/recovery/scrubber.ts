/**
 * Scrubs all data on this node by checking each stripe (stripe-check.ts), one per step of a background job. A
 * pass runs automatically once per interval, or immediately on request. Single stripes are checked when a rebuild has
 * made them suspect. The scrubber also folds in the segments that parity shards owe. LocalGroups owns one instance per
 * node.
 */
import { errorFields, type Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Paced } from '../../base/paced.js';
import { AsyncJob } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { ScrubProgress, ScrubRun } from '../../service/scrub-run.js';
import type { Finding, StripeFindings } from './stripe-check.js';

/** The scrubber's view of one of this node's groups. */
export interface ScrubbedGroup {
  readonly group: number;
  /** Returns the numbers of the stripes whose local shards owe segments. */
  incompleteStripes(): Iterable<number>;
  missingStripes(): Paced<readonly number[]>;
  stripes(): Paced<readonly number[]>;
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

/** Never rejects. */
type RepairTask = (job: AsyncJob) => Promise<unknown>;

interface Pass extends ScrubRun {
  job: AsyncJob;
  progress: ScrubProgress;
}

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
/** The interval between searches for missing segments, while there are any. */
const SEARCH_MS = 1_000;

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
  /** Set while suspect or incomplete stripes are being repaired. */
  private repair: AsyncJob | undefined;
  /** The earliest time to retry the pending folds. */
  private refoldAtMs = 0;
  /** The time of the next search for missing segments. */
  private searchAtMs = Infinity;
  private stopped = false;

  constructor(deps: ScrubberDeps) {
    this.deps = deps;
    this.nextPassMs = deps.scheduler.nowMs() + deps.intervalMs;
  }

  /** Starts a full pass now, or speeds up the pass in progress. */
  run(): ScrubRun {
    const job = new AsyncJob('scrub', this.deps.scheduler);
    if (this.pass === undefined) return this.begin(job);
    this.pass.job.end();
    this.pass.job = job;
    return this.pass;
  }

  /** Has the segments repaired that were corrupt on disk. That is retried, because it needs the other nodes. */
  repairMissing(): void {
    this.searchAtMs = -Infinity;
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
      this.begin(new AsyncJob('periodic-scrub', scheduler));
    }
  }

  stop(): void {
    this.stopped = true;
    this.pass?.job.end();
    this.repair?.end();
  }

  private begin(job: AsyncJob): ScrubRun {
    const { scheduler, intervalMs } = this.deps;
    this.nextPassMs = scheduler.nowMs() + intervalMs;
    const pass: Pass = { job, progress: NOTHING, done: Promise.resolve().then(() => this.runPass(pass)) };
    this.pass = pass;
    return pass;
  }

  private async runPass(pass: Pass): Promise<ScrubProgress> {
    try {
      const lists = new Map<ScrubbedGroup, readonly number[]>();
      for (const group of this.deps.groups()) lists.set(group, await pass.job.inSteps(group.stripes()));
      pass.progress = { ...NOTHING, stripes: [...lists.values()].reduce((sum, { length }) => sum + length, 0) };
      let left = await this.checkAll(pass, stripesIn(lists), MAX_RECHECKS);
      for (let attempt = 2; left.length > 0 && !this.stopped; attempt++) {
        await new Promise<void>((resolve) => this.deps.scheduler.after(RETRY_MS, resolve));
        left = await this.checkAll(pass, left, attempt < MAX_CHECKS ? MAX_RECHECKS : 0);
      }
    } finally {
      pass.job.end();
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
  private async checkAll(pass: Pass, work: Iterable<StripeToCheck>, maxLeft: number): Promise<StripeToCheck[]> {
    const left: StripeToCheck[] = [];
    for (const { group, stripe, mended } of work) {
      pass.job.progress = { done: pass.progress.stripesDone, total: pass.progress.stripes };
      await pass.job.turn();
      if (this.stopped) return [];
      const { findings, bytes } = await pass.job.remotely(this.checked(group, stripe));
      if (findings.includes('unchecked') && left.length < maxLeft) {
        left.push({ group, stripe, mended: mended + count(findings, 'mended') });
      } else {
        pass.progress = added(pass.progress, findings, bytes, mended);
      }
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

  private maybeRepair(): void {
    if (this.repair !== undefined || this.stopped) return;
    const tasks = this.repairTasks();
    const first = tasks.next().value;
    if (first !== undefined) detach(this.runRepairs(first, tasks), rethrow);
  }

  private async runRepairs(first: RepairTask, rest: Generator<RepairTask, undefined>): Promise<void> {
    const job = (this.repair = new AsyncJob('repair', this.deps.scheduler));
    for (let task: RepairTask | undefined = first; task !== undefined; task = rest.next().value) {
      await job.turn();
      if (this.stopped) return;
      await job.remotely(task(job));
    }
    job.end();
    this.repair = undefined;
  }

  /** Yields one round of repairs. A stripe that becomes suspect meanwhile goes first. */
  private *repairTasks(): Generator<RepairTask, undefined> {
    const nowMs = this.deps.scheduler.nowMs();
    if (nowMs >= this.searchAtMs) yield (job) => this.suspectMissing(job);
    yield* this.suspectChecks();
    if (nowMs < this.refoldAtMs) return;
    for (const group of this.deps.groups()) {
      for (const stripe of group.incompleteStripes()) {
        yield () => this.refold(group, stripe);
        yield* this.suspectChecks();
      }
    }
  }

  private *suspectChecks(): Generator<RepairTask, undefined> {
    for (const suspect of this.suspects.values()) {
      if (suspect.isChecked) continue;
      suspect.isChecked = true;
      suspect.atMs = this.deps.scheduler.nowMs();
      const group = [...this.deps.groups()].find((each) => each.group === suspect.group);
      if (group !== undefined) yield () => this.checked(group, suspect.stripe);
    }
  }

  private async suspectMissing(job: AsyncJob): Promise<void> {
    this.searchAtMs = Infinity;
    for (const group of this.deps.groups()) {
      const stripes = await job.inSteps(group.missingStripes());
      for (const stripe of stripes.slice(0, MAX_SUSPECTS)) this.suspect(group.group, stripe);
      if (stripes.length > 0) this.searchAtMs = this.deps.scheduler.nowMs() + SEARCH_MS;
    }
  }

  private async refold(group: ScrubbedGroup, stripe: number): Promise<void> {
    const { scheduler, logger } = this.deps;
    try {
      if ((await group.foldMissing(stripe)) > 0) return;
    } catch (error) {
      logger.error({ group: group.group, stripe, ...errorFields(error) }, 'a parity shard could not be recomputed');
    }
    this.refoldAtMs = scheduler.nowMs() + RETRY_MS;
  }
}

function* stripesIn(lists: ReadonlyMap<ScrubbedGroup, readonly number[]>): Generator<StripeToCheck, void> {
  for (const [group, stripes] of lists) for (const stripe of stripes) yield { group, stripe, mended: 0 };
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
