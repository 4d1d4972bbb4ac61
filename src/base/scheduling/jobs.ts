/** Defines the background jobs of a node, which background-queue.ts runs (docs/internals/overload.md). */
import type { Paced } from '../paced.js';

export type JobPriority = 'redundancy' | 'upkeep' | 'bulk' | 'periodic';

/** The priority of each kind of job. The names appear in the status and in metrics. */
export const JOB_PRIORITIES = {
  'resync-send': 'redundancy',
  'resync-receive': 'redundancy',
  'resync-compare': 'redundancy',
  rebuild: 'redundancy',
  repair: 'redundancy',
  'loss-sweep': 'redundancy',
  maintenance: 'upkeep',
  flush: 'upkeep',
  checkpoint: 'upkeep',
  snapshot: 'upkeep',
  backup: 'bulk',
  reshape: 'bulk',
  scrub: 'bulk',
  recount: 'bulk',
  'periodic-scrub': 'periodic',
  recompression: 'periodic',
  'degraded-expiry': 'periodic',
  statistics: 'periodic',
} as const satisfies Record<string, JobPriority>;

export type JobName = keyof typeof JOB_PRIORITIES;

/**
 * What a job reports after a step:
 *
 *   busy       It has more work, and needs only time.
 *   throttled  It has more work, but waits for a peer, the disk, memory or `--recovery-rate`. Its owner wakes it.
 *   idle       It has no work until its owner wakes it.
 *   done       It never runs again.
 */
export type JobState = 'busy' | 'throttled' | 'idle' | 'done';

/** All jobs of one name use the same unit. */
export interface JobProgress {
  readonly done: number;
  readonly total: number;
}

export interface Job {
  readonly name: JobName;
  /** Does about a millisecond of work. The step includes the promise reactions that it causes. */
  step(): JobState;
  progress?(): JobProgress | undefined;
}

export interface JobHandle {
  /** Has the job take a step soon, and never synchronously. */
  wake(): void;
  /** Counts time that the job has caused outside its steps. */
  charge(ms: number): void;
  /** Works like `charge` for time that has just passed, unless a step is running, which is measured anyway. */
  chargeElapsed(ms: number): void;
  /** The queue refers to a job until it is idle or done, so an owner that stops must end it. */
  end(): void;
}

export interface BackgroundWork {
  /** Adds an idle job. */
  add(job: Job): JobHandle;
  /** Notes a client's request, or replication that one waits for. It does not read the clock. */
  onClientWork(): void;
}

/** The unfinished jobs of one name. */
export interface JobReport {
  readonly name: string;
  readonly priority: string;
  /** `busy` or `throttled`. */
  readonly state: string;
  /** The completed share from 0 to 1, if the amount of work is known. */
  readonly progress?: number | undefined;
}

/**
 * The wait for a step's work on other nodes and threads counts as its cost, up to this time. A longer wait is taken for
 * network latency or a timeout, which cost clients nothing.
 */
export const MAX_REMOTE_MS = 5;

/** The segments that one step examines, if it reads only their metadata. */
export const SEGMENTS_PER_STEP = 1_024;

/** Runs an async function as a job. The code after each `await job.turn()` is one step. */
export class AsyncJob {
  progress: JobProgress | undefined;
  private readonly handle: JobHandle;
  private readonly scheduler: { nowMs(): number };
  private readonly waiting: (() => void)[] = [];
  private hasEnded = false;

  constructor(name: JobName, scheduler: { readonly background: BackgroundWork; nowMs(): number }) {
    this.scheduler = scheduler;
    this.handle = scheduler.background.add({ name, step: () => this.step(), progress: () => this.progress });
  }

  /** @param done Is added to the progress. */
  turn(done = 0): Promise<void> {
    this.progress &&= { ...this.progress, done: this.progress.done + done };
    if (this.hasEnded) return Promise.resolve();
    this.handle.wake();
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** Runs paced work, which continues in a new step wherever it yields. */
  async inSteps<Result>(work: Paced<Result>): Promise<Result> {
    let next = work.next();
    for (; next.done !== true; next = work.next()) await this.turn();
    return next.value;
  }

  /** Awaits work that involves other nodes or threads, and counts the wait. */
  async remotely<Result>(work: Promise<Result>): Promise<Result> {
    const startMs = this.scheduler.nowMs();
    try {
      return await work;
    } finally {
      this.handle.chargeElapsed(Math.min(MAX_REMOTE_MS, this.scheduler.nowMs() - startMs));
    }
  }

  /** Grants all present and future turns at once, so that the function can notice that it was stopped. */
  end(): void {
    this.hasEnded = true;
    this.handle.end();
    for (const resume of this.waiting.splice(0)) resume();
  }

  private step(): JobState {
    this.waiting.shift()?.();
    return this.waiting.length > 0 ? 'busy' : 'throttled';
  }
}
