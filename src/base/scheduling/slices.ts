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
const REST = 2;

export class Slices {
  private readonly scheduler: Scheduler;
  private waiting: (() => void)[] = [];
  private readonly urgent: (() => void)[] = [];
  private isPlanned = false;
  private restsUntilMs = -Infinity;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Runs `piece` in an upcoming slice, after all pieces added earlier. */
  add(piece: () => void): void {
    this.waiting.push(piece);
    this.plan();
  }

  /** Runs work for which clients wait. It gets no rest, but each piece has an event-loop iteration to itself. */
  addUrgent(piece: () => void): void {
    if (this.urgent.push(piece) === 1) this.scheduler.nextIteration(this.runUrgent);
  }

  private readonly runUrgent = (): void => {
    const piece = this.urgent.shift();
    if (this.urgent.length > 0) this.scheduler.nextIteration(this.runUrgent);
    piece?.();
  };

  private plan(): void {
    if (this.isPlanned || this.waiting.length === 0) return;
    this.isPlanned = true;
    const restMs = this.restsUntilMs - this.scheduler.nowMs();
    if (restMs > 0) this.scheduler.after(restMs, () => this.run());
    else this.scheduler.nextIteration(() => this.run());
  }

  private run(): void {
    const beganMs = this.scheduler.nowMs();
    // Work that a piece adds belongs to the next slice.
    const pieces = this.waiting;
    this.waiting = [];
    let done = 0;
    do pieces[done++]?.();
    while (done < pieces.length && this.scheduler.nowMs() < beganMs + SLICE_MS);
    this.waiting = [...pieces.slice(done), ...this.waiting];
    const nowMs = this.scheduler.nowMs();
    this.restsUntilMs = nowMs + REST * (nowMs - beganMs);
    this.isPlanned = false;
    this.plan();
  }
}
