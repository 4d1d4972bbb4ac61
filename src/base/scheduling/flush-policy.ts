/**
 * Decides when batched output (log entries, frames, replies) is flushed. A busy thread flushes once per event-loop
 * iteration, for everything that its sockets have delivered. With one request at a time nothing else arrives, and the
 * extra callback from the event loop costs as much as the work itself. A thread that has waited in vain a few times
 * therefore flushes at the end of each read, and occasionally waits again to check whether the load has changed.
 */
import { appended, NO_ITEMS } from '../short-lists.js';

/** The number of consecutive iterations with a single read after which the thread flushes immediately. */
const SINGLE_READ_ITERATIONS = 3;
/** The number of reads flushed immediately before the thread tries waiting again. */
const MAX_IMMEDIATE_READS = 32;
/**
 * The maximum rounds of tasks per run. A task may add another, as a group's step adds the writing of its frames, but
 * longer chains yield to the event loop.
 */
const ROUNDS = 4;

export class FlushPolicy {
  /** The number of reads so far, which shows whether the thread is serving requests. */
  totalReads = 0;
  private readonly nextIteration: (task: () => void) => void;
  private tasks: readonly (() => void)[] = NO_ITEMS;
  /** What will trigger the tasks. */
  private runner: 'none' | 'read' | 'iteration' = 'none';
  /** The number of further reads since the flush was scheduled for the end of the event-loop iteration. */
  private batchedReads = 0;
  private singleReadIterations = 0;
  private immediateReads = 0;

  constructor(nextIteration: (task: () => void) => void) {
    this.nextIteration = nextIteration;
  }

  add(task: () => void): void {
    this.tasks = appended(this.tasks, task);
    if (this.runner === 'none') this.wait();
  }

  /**
   * Runs `take` on input from a socket or port. It must be called directly by the event loop, so that no other code is
   * in mid-operation.
   */
  read<Input>(take: (input: Input) => void, input: Input): void {
    this.totalReads++;
    if (this.runner !== 'none' || this.immediateReads === 0) {
      this.batchedReads++;
      return take(input);
    }
    this.immediateReads--;
    this.runner = 'read';
    try {
      take(input);
    } finally {
      this.run();
    }
  }

  /**
   * Returns to one flush per iteration. A port delivers all its messages before any timer or socket is served, so a
   * blocking flush for each of them would keep the thread from its event loop for seconds.
   */
  onSlowFlush(): void {
    this.immediateReads = this.singleReadIterations = 0;
  }

  private wait(): void {
    this.runner = 'iteration';
    this.batchedReads = 0;
    this.nextIteration(this.onIterationEnd);
  }

  private readonly onIterationEnd = (): void => {
    this.singleReadIterations = this.batchedReads === 0 ? this.singleReadIterations + 1 : 0;
    this.immediateReads = this.singleReadIterations >= SINGLE_READ_ITERATIONS ? MAX_IMMEDIATE_READS : 0;
    this.run();
  };

  private run(): void {
    try {
      for (let round = 0; round < ROUNDS && this.tasks.length > 0; round++) {
        const { tasks } = this;
        this.tasks = NO_ITEMS;
        for (const task of tasks) task();
      }
    } finally {
      this.runner = 'none';
      if (this.tasks.length > 0) this.wait();
    }
  }
}

/**
 * The `setImmediate` captured at load time, because the test frameworks of library users replace it with a fake timer
 * that never fires.
 */
const { setImmediate } = globalThis;

/** This thread's flush policy. */
export const flushPolicy = new FlushPolicy((task) => void setImmediate(task));
