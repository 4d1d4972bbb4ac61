/** Runs paced work (base/paced.ts) over many event-loop iterations. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { Paced } from '../../base/paced.js';

const SLICE_MS = 4;

/** Time-slices one task that spans many event-loop iterations. */
export class TimeSlicer {
  private sinceMs = performance.now();

  /** Yields to the event loop if the task has run for a few milliseconds. */
  async pause(): Promise<void> {
    if (performance.now() - this.sinceMs < SLICE_MS) return;
    await nextIteration();
    this.sinceMs = performance.now();
  }

  async run<Result>(pieces: Generator<undefined, Result, undefined>): Promise<Result> {
    let next = pieces.next();
    for (; next.done !== true; next = pieces.next()) await this.pause();
    return next.value;
  }
}

let lastSlice: Promise<void> = Promise.resolve();

/**
 * Works like `TimeSlicer.through`, for work that any number of clients may start at little cost. After their first slices,
 * all such tasks together get one slice per event-loop iteration.
 */
export async function inSharedSlices<Result>(work: Paced<Result>): Promise<Result> {
  for (;;) {
    const endMs = performance.now() + SLICE_MS;
    do {
      const next = work.next();
      if (next.done === true) return next.value;
    } while (performance.now() < endMs);
    await (lastSlice = lastSlice.then(() => nextIteration()));
  }
}
