/** Runs paced work (base/paced.ts) over many event-loop iterations. */
import { setImmediate as nextIteration } from 'node:timers/promises';

const TURN_MS = 4;

/** Time-slices one task that spans many event-loop iterations. */
export class Pace {
  private sinceMs = performance.now();

  /** Yields to the event loop if the task has run for a few milliseconds. */
  async pause(): Promise<void> {
    if (performance.now() - this.sinceMs < TURN_MS) return;
    await nextIteration();
    this.sinceMs = performance.now();
  }

  async through<Result>(pieces: Generator<undefined, Result, undefined>): Promise<Result> {
    let next = pieces.next();
    for (; next.done !== true; next = pieces.next()) await this.pause();
    return next.value;
  }
}
