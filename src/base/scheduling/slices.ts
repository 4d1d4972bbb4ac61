/**
 * Runs the deferrable work of everything on a thread in occasional time slices, however many components have some.
 * Requests, messages and lease renewals run between slices. Long work must be added in small pieces.
 */
import type { Scheduler } from './scheduler.js';

/** The length of a slice, which is the latency that it may add to a request. Each piece must be much shorter. */
const SLICE_MS = 4;
/**
 * After a slice, deferrable work pauses for this multiple of the slice's duration. Several nodes on one machine may be
 * cleaning up at the same time, and every request passes through a few of them. When CPU is scarce, a slice takes
 * longer, and so does the pause.
 */
const PAUSE_FACTOR = 2;

export class Slices {
  private readonly scheduler: Scheduler;
  private waiting: (() => void)[] = [];
  private readonly urgent: (() => void)[] = [];
  private isScheduled = false;
  private pausedUntilMs = -Infinity;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Runs `task` in an upcoming slice, after all pieces added earlier. */
  add(task: () => void): void {
    this.waiting.push(task);
    this.plan();
  }

  /** Runs work for which clients wait. It gets no rest, but each piece has an event-loop iteration to itself. */
  addUrgent(task: () => void): void {
    if (this.urgent.push(task) === 1) this.scheduler.nextIteration(this.runUrgent);
  }

  private readonly runUrgent = (): void => {
    const task = this.urgent.shift();
    if (this.urgent.length > 0) this.scheduler.nextIteration(this.runUrgent);
    task?.();
  };

  private plan(): void {
    if (this.isScheduled || this.waiting.length === 0) return;
    this.isScheduled = true;
    const pauseMs = this.pausedUntilMs - this.scheduler.nowMs();
    if (pauseMs > 0) this.scheduler.after(pauseMs, () => this.run());
    else this.scheduler.nextIteration(() => this.run());
  }

  private run(): void {
    const startedAtMs = this.scheduler.nowMs();
    // Work that a piece adds belongs to the next slice.
    const pieces = this.waiting;
    this.waiting = [];
    let done = 0;
    do pieces[done++]?.();
    while (done < pieces.length && this.scheduler.nowMs() < startedAtMs + SLICE_MS);
    this.waiting = [...pieces.slice(done), ...this.waiting];
    const nowMs = this.scheduler.nowMs();
    this.pausedUntilMs = nowMs + PAUSE_FACTOR * (nowMs - startedAtMs);
    this.isScheduled = false;
    this.plan();
  }
}
