/**
 * Work that may wait, of all who share a thread: a slice of it now and then, however many have some. Requests, messages and the lease come between.
 * What takes long is to be added piece by piece.
 */
import type { Scheduler } from './scheduler.js';

/** So much longer a request may take for it. Each piece is to be much shorter. */
const SLICE_MS = 4;
/**
 * After a slice the thread rests for so many times as long. Several nodes of a machine may clear away at once, and every request passes a few of them:
 * where processors are short a slice takes longer, and so does the rest.
 */
const REST = 2;

export class Slices {
  private readonly scheduler: Scheduler;
  private waiting: (() => void)[] = [];
  private isPlanned = false;
  private restsUntilMs = -Infinity;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Runs `piece` in one of the next slices, behind all that was added before. */
  add(piece: () => void): void {
    this.waiting.push(piece);
    this.plan();
  }

  private plan(): void {
    if (this.isPlanned || this.waiting.length === 0) return;
    this.isPlanned = true;
    const restMs = this.restsUntilMs - this.scheduler.nowMs();
    if (restMs > 0) this.scheduler.after(restMs, () => this.run());
    else this.scheduler.nextIteration(() => this.run());
  }

  private run(): void {
    const beganMs = this.scheduler.nowMs();
    // What a piece adds is for the next slice, however little time has passed.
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
