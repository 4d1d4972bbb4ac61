/**
 * Schedules the tasks of actors and provides the time. It is injected, so that a simulator can run local actors on
 * virtual time from one queue.
 */
import { BackgroundQueue } from './background-queue.js';
import { flushPolicy } from './flush-policy.js';
import type { BackgroundWork, JobName, JobState } from './jobs.js';
import { type LeaseClock, machineLeaseClock } from './lease-clock.js';
import { type ClientWork, WorkQueue, type WorkQueueDeps } from './work-queue.js';
import { detach, rethrow } from './detach.js';

export interface Scheduler {
  /** The time budget and queue for the work that clients cause on this thread. */
  readonly work: ClientWork;
  /** The queue for all work on this thread that can wait for clients. */
  readonly background: BackgroundWork;
  /** Decides whether a lease that this thread relies on has ended. A wait for another's lease uses `nowMs` (I170). */
  readonly leaseClock: Pick<LeaseClock, 'nowMs' | 'at'>;
  /** Runs `task` in this event-loop iteration, after the currently running code. */
  soon(task: () => void): void;
  /** Runs `task` after pending I/O has been handled. */
  nextIteration(task: () => void): void;
  /**
   * Runs `task`, which sends batched output, when no more input is expected: by the next event-loop iteration, and
   * never synchronously.
   */
  whenBatched(task: () => void): void;
  /** Runs `task` after `delayMs`. Returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void;
  /**
   * Returns monotonic time in ms. All threads of a process share its arbitrary origin, so one thread may publish a time
   * to another.
   */
  nowMs(): number;
}

/**
 * Returns the time until the next multiple of `periodMs` that is at least half a period away, and so at most one and a
 * half periods. Timers aligned in this way wake an idle thread at the same moments.
 */
export function untilNext(periodMs: number, nowMs: number): number {
  const leftMs = periodMs - (nowMs % periodMs);
  return leftMs < periodMs / 2 ? leftMs + periodMs : leftMs;
}

/** Cached because `process` is a getter on the global object and is slow to access. */
const { hrtime } = process;

/** Captured, because one callback that a fake timer swallowed would stop the queue for good. */
const {
  setImmediate: realImmediate,
  setTimeout: realTimeout,
  clearTimeout: clearRealTimeout,
  performance,
} = globalThis;
const RESOLVED = Promise.resolve();

const EVENT_LOOP: WorkQueueDeps = {
  nowMs: () => performance.now(),
  nextIteration: (task) => void realImmediate(task),
  // Node drains all microtasks before it runs a tick that one of them has scheduled.
  afterMicrotasks: (task) => detach(RESOLVED, rethrow, () => process.nextTick(task)),
};

/** This thread's work queue, on the clock of `performance.now()`. */
export const clientWork = new WorkQueue(EVENT_LOOP);

/** This thread's background jobs. */
export const backgroundWork = new BackgroundQueue({
  ...EVENT_LOOP,
  after: (delayMs, task) => {
    const timer = realTimeout(task, delayMs);
    return () => clearRealTimeout(timer);
  },
});

/** `performance.now()` has a different origin in each thread. */
function processNowMs(): number {
  const time = hrtime();
  return time[0] * 1e3 + time[1] / 1e6;
}

/** The scheduler backed by this thread's event loop. */
export const eventLoopScheduler: Scheduler = {
  work: clientWork,
  background: backgroundWork,
  soon: (task) => queueMicrotask(task),
  nextIteration: (task) => void setImmediate(task),
  whenBatched: (task) => flushPolicy.add(task),
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  nowMs: processNowMs,
  leaseClock: machineLeaseClock(processNowMs),
};

/** Returns a scheduler that runs every task through `guard`, which is also told the job of a background step. */
export function guardedScheduler(scheduler: Scheduler, guard: (task: () => void, job?: JobName) => void): Scheduler {
  const guarded = (task: () => void) => (): void => guard(task);
  // Every write batches the same task, which is therefore wrapped only once.
  let batched: { readonly task: () => void; readonly run: () => void } | undefined;
  const { work, background } = scheduler;
  return {
    work: {
      hasTime: work.hasTime.bind(work),
      enqueue: (command, task) => work.enqueue(command, guarded(task)),
      nextIteration: (command, task) => work.nextIteration(command, guarded(task)),
    },
    background: {
      add: (job) =>
        background.add({
          name: job.name,
          progress: () => job.progress?.(),
          step: () => {
            let state: JobState = 'done';
            guard(() => (state = job.step()), job.name);
            return state;
          },
        }),
      onClientWork: background.onClientWork.bind(background),
    },
    soon: (task) => scheduler.soon(guarded(task)),
    nextIteration: (task) => scheduler.nextIteration(guarded(task)),
    whenBatched: (task) => {
      if (batched?.task !== task) batched = { task, run: guarded(task) };
      scheduler.whenBatched(batched.run);
    },
    after: (delayMs, task) => scheduler.after(delayMs, guarded(task)),
    nowMs: scheduler.nowMs.bind(scheduler),
    leaseClock: scheduler.leaseClock,
  };
}
