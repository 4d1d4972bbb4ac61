/**
 * When actors get their turn, and what time it is. Injected, so that a simulator can run local actors on virtual time from one queue.
 */
import { gathering } from './flush-policy.js';

export interface Scheduler {
  /** Runs `task` in this turn of the event loop, after the code that is running now. */
  soon(task: () => void): void;
  /** Runs `task` after the I/O that is waiting has had its turn. */
  nextIteration(task: () => void): void;
  /** Runs `task`, which sends what has been gathered, when nothing more is to be expected: by the next turn, and never within its caller. */
  whenGathered(task: () => void): void;
  /** Runs `task` after `delayMs`. Returns what takes it back. */
  after(delayMs: number, task: () => void): () => void;
  /** Monotonic, in ms, from an arbitrary zero, which all threads of a process share: one may publish a time to another. */
  nowMs(): number;
}

/**
 * How long until the next multiple of `periodMs`; after at least half of it, so at most one and a half. What keeps to that wakes an idle
 * thread at the same moments as all else that does.
 */
export function untilNext(periodMs: number, nowMs: number): number {
  const leftMs = periodMs - (nowMs % periodMs);
  return leftMs < periodMs / 2 ? leftMs + periodMs : leftMs;
}

/** `process` is a getter of the global object, and slow to look into. */
const { hrtime } = process;

/** The event loop of this thread. */
export const eventLoopScheduler: Scheduler = {
  soon: (task) => queueMicrotask(task),
  nextIteration: (task) => void setImmediate(task),
  whenGathered: (task) => gathering.add(task),
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  // Not performance.now(): each thread counts that from its own start.
  nowMs: () => {
    const time = hrtime();
    return time[0] * 1e3 + time[1] / 1e6;
  },
};

/** All that runs by it is run by `guard`. */
export function guardedScheduler(scheduler: Scheduler, guard: (task: () => void) => void): Scheduler {
  const guarded = (task: () => void) => (): void => guard(task);
  return {
    soon: (task) => scheduler.soon(guarded(task)),
    nextIteration: (task) => scheduler.nextIteration(guarded(task)),
    whenGathered: (task) => scheduler.whenGathered(guarded(task)),
    after: (delayMs, task) => scheduler.after(delayMs, guarded(task)),
    nowMs: scheduler.nowMs.bind(scheduler),
  };
}
