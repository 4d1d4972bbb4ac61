/** Runs long work in time slices, between which a thread handles requests, messages and lease renewals. */
import type { Paced } from '../paced.js';
import { clientWork, type Scheduler } from './scheduler.js';

/** The name in the work queue of the slices whose command is not known. */
export const LARGE_COMMAND = 'large command';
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

/** Waits for the next turn if this thread's budget is spent. */
export function yieldIfDue(): Promise<void> {
  return WITHIN_BUDGET.isDue === true ? WITHIN_BUDGET.pause() : Promise.resolve();
}

const WITHIN_BUDGET: PausePolicy = {
  get isDue() {
    return !clientWork.hasTime();
  },
  pause: () => new Promise((resolve) => clientWork.enqueue(LARGE_COMMAND, resolve)),
};

/** Runs paced work to its end. The first slice runs synchronously. */
export async function inSlices<Result>(work: Paced<Result>, policy = WITHIN_BUDGET): Promise<Result> {
  let next = work.next();
  for (; next.done !== true; next = work.next()) if (policy.isDue !== false) await policy.pause();
  return next.value;
}

/** Runs the deferrable tasks of all partitions of a thread in turns of its work queue, and rests after each. */
export class Slices {
  private readonly scheduler: Scheduler;
  private waiting: (() => void)[] = [];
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

  private plan(): void {
    if (this.isScheduled || this.waiting.length === 0) return;
    this.isScheduled = true;
    const pauseMs = this.pausedUntilMs - this.scheduler.nowMs();
    const { work } = this.scheduler;
    if (pauseMs > 0) this.scheduler.after(pauseMs, () => work.enqueue('maintenance', () => this.run()));
    else work.nextIteration('maintenance', () => this.run());
  }

  private run(): void {
    const startedAtMs = this.scheduler.nowMs();
    // Work that a piece adds belongs to the next slice.
    const pieces = this.waiting;
    this.waiting = [];
    let done = 0;
    while (done < pieces.length && this.scheduler.work.hasTime()) pieces[done++]?.();
    this.waiting = [...pieces.slice(done), ...this.waiting];
    const nowMs = this.scheduler.nowMs();
    this.pausedUntilMs = nowMs + PAUSE_FACTOR * (nowMs - startedAtMs);
    this.isScheduled = false;
    this.plan();
  }
}
