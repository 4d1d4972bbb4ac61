/**
 * Paces the passes of a recompression as a background job, in both modes. Rewrites can be planned only after the
 * previous ones are applied, so a step of the job *grants* a step of the pass, which is taken as soon as that holds.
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
  private isGranted = false;

  /**
   * @param onGranted Calls `plan` and applies the result, if that is possible now.
   * @param isPaused Returns whether the pass must wait. A later `plan` resumes it.
   */
  constructor(recompression: Recompression, scheduler: Scheduler, onGranted: () => void, isPaused?: () => boolean) {
    this.recompression = recompression;
    this.scheduler = scheduler;
    this.handle = scheduler.background.add({
      name: 'recompression',
      step: () => (isPaused?.() === true ? 'idle' : this.step(onGranted)),
      progress: () => (recompression.passTag === undefined ? undefined : progressAt(recompression.passTag)),
    });
  }

  /** See `Recompression.step`. */
  plan(store: SegmentStore, nowMs: number, headroomBytes?: number): readonly Rewrite[] {
    const { isGranted, recompression, handle } = this;
    this.isGranted = false;
    const rewrites = recompression.step(store, nowMs, headroomBytes, isGranted);
    if (isGranted) handle.chargeElapsed(this.scheduler.nowMs() - nowMs);
    if (isGranted || recompression.passTag !== undefined) handle.wake();
    return rewrites;
  }

  end(): void {
    this.handle.end();
  }

  private step(onGranted: () => void): JobState {
    if (this.recompression.passTag === undefined) return 'idle';
    this.isGranted = true;
    onGranted();
    return this.isGranted ? 'throttled' : 'busy';
  }
}
