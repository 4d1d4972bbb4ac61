/**
 * Paces the passes of a recompression as a background job, in both modes. Rewrites can be planned only after the
 * previous ones are applied, so a step of the job gives the pass a *turn*, which is taken as soon as that holds.
 */
import type { JobHandle, JobState } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { Recompression } from '../../core/store/compression/recompression.js';
import type { Rewrite } from '../../core/store/compression/record-compression.js';
import { progressAt } from '../../core/store/index/hash-index.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';

export class RecompressionJob {
  readonly recompression: Recompression;
  private readonly scheduler: Scheduler;
  private readonly handle: JobHandle;
  private hasTurn = false;

  /**
   * @param onTurn Calls `plan` and applies the result, if that is possible now.
   * @param isPaused Returns whether the pass must wait. A later `plan` resumes it.
   */
  constructor(recompression: Recompression, scheduler: Scheduler, onTurn: () => void, isPaused?: () => boolean) {
    this.recompression = recompression;
    this.scheduler = scheduler;
    this.handle = scheduler.background.add({
      name: 'recompression',
      step: () => (isPaused?.() === true ? 'idle' : this.step(onTurn)),
      progress: () => (recompression.passTag === undefined ? undefined : progressAt(recompression.passTag)),
    });
  }

  /** See `Recompression.step`. */
  plan(store: SegmentStore, nowMs: number, headroomBytes?: number): readonly Rewrite[] {
    const { hasTurn, recompression, handle } = this;
    this.hasTurn = false;
    const rewrites = recompression.step(store, nowMs, headroomBytes, hasTurn);
    if (hasTurn) handle.chargeElapsed(this.scheduler.nowMs() - nowMs);
    if (hasTurn || recompression.passTag !== undefined) handle.wake();
    return rewrites;
  }

  end(): void {
    this.handle.end();
  }

  private step(onTurn: () => void): JobState {
    if (this.recompression.passTag === undefined) return 'idle';
    this.hasTurn = true;
    onTurn();
    return this.hasTurn ? 'throttled' : 'busy';
  }
}
