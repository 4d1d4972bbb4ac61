/** Repeats a long read-only pass on demand, as a background job. */
import type { Paced } from '../../base/paced.js';
import { TURN_MS } from '../../base/scheduling/background-queue.js';
import type { JobHandle, JobState } from '../../base/scheduling/jobs.js';
import { backgroundWork } from '../../base/scheduling/scheduler.js';

export class BackgroundPass {
  private readonly begin: () => Paced<void>;
  private readonly onFailed: (error: unknown) => void;
  private readonly job: JobHandle = backgroundWork.add({ name: 'statistics', step: () => this.step() });
  private pass: Paced<void> | undefined;

  constructor(begin: () => Paced<void>, onFailed: (error: unknown) => void) {
    this.begin = begin;
    this.onFailed = onFailed;
  }

  /** Starts a pass unless one is running. Its first turn runs at once, so that a small store is reported as it is. */
  maybeStart(): void {
    if (this.pass !== undefined) return;
    this.pass = this.begin();
    const startMs = performance.now();
    while (this.pass !== undefined && performance.now() - startMs < TURN_MS) this.step();
    this.job.chargeElapsed(performance.now() - startMs);
    if (this.pass !== undefined) this.job.wake();
  }

  stop(): void {
    this.job.end();
  }

  private step(): JobState {
    try {
      if (this.pass?.next().done === false) return 'busy';
    } catch (error) {
      this.onFailed(error);
    }
    this.pass = undefined;
    return 'idle';
  }
}
