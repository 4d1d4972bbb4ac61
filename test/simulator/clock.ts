/** Simulates the wall clock of one host, which drifts and may be stepped. */
import type { VirtualTime } from './virtual-time.js';

const START_MS = Date.UTC(2026, 0, 1);

export function trueWallMs(time: VirtualTime): number {
  return Math.floor(START_MS + time.nowMs);
}

export class WallClock {
  private readonly time: VirtualTime;
  private readonly rate: number;
  private offsetMs: number;
  private isCorrected = false;
  /** The sum of all steps, and of the first offset. */
  private steppedMs: number;

  constructor(time: VirtualTime, rate: number, offsetMs: number) {
    this.time = time;
    this.rate = rate;
    this.offsetMs = offsetMs;
    this.steppedMs = Math.abs(offsetMs);
  }

  jump(byMs: number): void {
    if (this.isCorrected) return;
    this.offsetMs += byMs;
    this.steppedMs += Math.abs(byMs);
  }

  /** A bound on how far it has been from the true time so far. */
  get maxErrorMs(): number {
    return this.steppedMs + Math.abs(1 - this.rate) * this.time.nowMs + 1;
  }

  /** Sets the clock to the true time. It still drifts afterwards, but does not jump again. */
  correct(): void {
    this.offsetMs = this.time.nowMs * (1 - this.rate);
    this.isCorrected = true;
  }

  nowMs(): number {
    return Math.floor(START_MS + this.time.nowMs * this.rate + this.offsetMs);
  }
}
