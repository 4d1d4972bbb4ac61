/**
 * Runs a group's passes over all segments of a partition, in order and in bounded steps (docs/internals/recovery.md,
 * I141). A pass is a generator that yields after each segment. It starts at once if no other one is waiting, so the
 * passes over a small partition are synchronous.
 */
import { Fifo } from '../../../base/fifo.js';
import type { Paced } from '../../../base/paced.js';
import { SEGMENTS_PER_STEP } from '../../../base/scheduling/jobs.js';

export class SegmentPasses {
  /** Read-only for other classes. */
  isEmpty = true;
  private readonly segmentsPerStep: number;
  private readonly passes = new Fifo<Paced<void>>();
  private isRunning = false;

  constructor(segmentsPerStep = SEGMENTS_PER_STEP) {
    this.segmentsPerStep = segmentsPerStep;
  }

  add(pass: Paced<void>): void {
    this.passes.push(pass);
    if (this.passes.length === 1) this.step();
  }

  step(): void {
    this.run(this.segmentsPerStep);
  }

  /** Completes all passes, for a caller that cannot wait for their results. */
  finish(): void {
    this.run(Infinity);
  }

  private run(segments: number): void {
    if (this.isRunning) return;
    this.isRunning = true;
    try {
      for (let left = segments; left > 0 && this.passes.first !== undefined; left--)
        if (this.passes.first.next().done === true) this.passes.shift();
    } finally {
      // The group outlives an internal error. A pass that has thrown is done, so the next step drops it.
      this.isRunning = false;
      this.isEmpty = this.passes.length === 0;
    }
  }
}
