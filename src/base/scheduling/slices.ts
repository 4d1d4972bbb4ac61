/** Runs long work in time slices, between which a thread handles requests, messages and lease renewals. */
import type { Paced } from '../paced.js';
import type { Scheduler } from './scheduler.js';

/** The length of a slice, which is the latency that it may add to a request. Each piece must be much shorter. */
const SLICE_MS = 4;
/**
 * After a slice, deferrable work pauses for this multiple of the slice's duration. Several nodes on one machine may be
 * cleaning up at the same time, and every request passes through a few of them. When CPU is scarce, a slice takes
 * longer, and so does the pause.
 */
const PAUSE_FACTOR = 2;

/** Decides when and for how long paced work pauses. */
export interface PausePolicy {
  /** By default the work pauses wherever it yields. */
  readonly isDue?: boolean;
  pause(): Promise<void>;
}

/** Runs paced work to its end. The first slice runs synchronously. */
export async function inSlices<Result>(work: Paced<Result>, policy: PausePolicy = new TimeSlicer()): Promise<Result> {
  let next = work.next();
  for (; next.done !== true; next = work.next()) if (policy.isDue !== false) await policy.pause();
  return next.value;
}

const nextIteration = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));
let lastShared = Promise.resolve();

/** The rest for work that any number of clients may start: all of it together gets one slice per iteration. */
export const sharedIteration = (): Promise<void> => (lastShared = lastShared.then(nextIteration));

/** Pauses one task whenever it has run for a slice of real time. */
export class TimeSlicer implements PausePolicy {
  private sinceMs = performance.now();
  private readonly rest: () => Promise<void>;

  constructor(rest = nextIteration) {
    this.rest = rest;
  }

  get isDue(): boolean {
    return performance.now() - this.sinceMs >= SLICE_MS;
  }

  async pause(): Promise<void> {
    if (!this.isDue) return;
    await this.rest();
    this.sinceMs = performance.now();
  }
}

/** Shares slices among the small tasks of all partitions of a thread, on an injected scheduler. */
export class Slices {
  private readonly scheduler: Scheduler;
  private waiting: (() => void)[] = [];
  private readonly urgent: (() => void)[] = [];
  private isScheduled = false;
  private pausedUntilMs = -Infinity;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Runs `task` in an upcoming slice, after all pieces added earlier. */
  add(task: () => void): void {
    this.waiting.push(task);
    this.plan();
  }

  /** Runs work for which clients wait. It gets no rest, but each piece has an event-loop iteration to itself. */
  addUrgent(task: () => void): void {
    if (this.urgent.push(task) === 1) this.scheduler.nextIteration(this.runUrgent);
  }

  private readonly runUrgent = (): void => {
    const task = this.urgent.shift();
    if (this.urgent.length > 0) this.scheduler.nextIteration(this.runUrgent);
    task?.();
  };

  private plan(): void {
    if (this.isScheduled || this.waiting.length === 0) return;
    this.isScheduled = true;
    const pauseMs = this.pausedUntilMs - this.scheduler.nowMs();
    if (pauseMs > 0) this.scheduler.after(pauseMs, () => this.run());
    else this.scheduler.nextIteration(() => this.run());
  }

  private run(): void {
    const startedAtMs = this.scheduler.nowMs();
    // Work that a piece adds belongs to the next slice.
    const pieces = this.waiting;
    this.waiting = [];
    let done = 0;
    do pieces[done++]?.();
    while (done < pieces.length && this.scheduler.nowMs() < startedAtMs + SLICE_MS);
    this.waiting = [...pieces.slice(done), ...this.waiting];
    const nowMs = this.scheduler.nowMs();
    this.pausedUntilMs = nowMs + PAUSE_FACTOR * (nowMs - startedAtMs);
    this.isScheduled = false;
    this.plan();
  }
}
