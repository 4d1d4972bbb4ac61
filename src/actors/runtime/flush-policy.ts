/**
 * When what has been gathered leaves: log entries, frames, replies. A busy thread sends once a turn of its event loop, for all that its sockets have brought.
 * Where one thing is asked at a time nothing else comes, and that second call from the loop costs as much as the work. So a thread that has waited in vain
 * a few times sends at the end of each read, and now and then waits again to see whether it is still so.
 */

/** Turns in a row that have brought one read. */
const LONE_TURNS = 3;
/** Until it waits again. */
const READS_AT_ONCE = 32;
/** A task may add the next, as a group's step adds the writing of its frames; what goes on for longer lets others have their turn. */
const ROUNDS = 4;

export class FlushPolicy {
  private readonly nextIteration: (task: () => void) => void;
  private tasks: (() => void)[] = [];
  /** Who will run the tasks. */
  private runner: 'nobody' | 'read' | 'turn' = 'nobody';
  /** Further reads since the turn's end was asked for. */
  private gathered = 0;
  private loneIterations = 0;
  private readsAtOnce = 0;

  constructor(nextIteration: (task: () => void) => void) {
    this.nextIteration = nextIteration;
  }

  add(task: () => void): void {
    this.tasks.push(task);
    if (this.runner === 'nobody') this.wait();
  }

  /** `take` handles what a socket or a port has brought. Called by the event loop, so that nobody is in the middle of anything. */
  read<Input>(take: (input: Input) => void, input: Input): void {
    if (this.runner !== 'nobody' || this.readsAtOnce === 0) {
      this.gathered++;
      return take(input);
    }
    this.readsAtOnce--;
    this.runner = 'read';
    try {
      take(input);
    } finally {
      this.run();
    }
  }

  private wait(): void {
    this.runner = 'turn';
    this.gathered = 0;
    this.nextIteration(this.onIterationEnd);
  }

  private readonly onIterationEnd = (): void => {
    this.loneIterations = this.gathered === 0 ? this.loneIterations + 1 : 0;
    this.readsAtOnce = this.loneIterations >= LONE_TURNS ? READS_AT_ONCE : 0;
    this.run();
  };

  private run(): void {
    try {
      for (let round = 0; round < ROUNDS && this.tasks.length > 0; round++) {
        const { tasks } = this;
        this.tasks = [];
        for (const task of tasks) task();
      }
    } finally {
      this.runner = 'nobody';
      if (this.tasks.length > 0) this.wait();
    }
  }
}

/** As it was when the program was loaded: test frameworks of the library's users put one in its place that stands still. */
const { setImmediate } = globalThis;

/** Of this thread. */
export const gathering = new FlushPolicy((task) => void setImmediate(task));
