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

  constructor(time: VirtualTime, rate: number, offsetMs: number) {
    this.time = time;
    this.rate = rate;
    this.offsetMs = offsetMs;
  }

  jump(byMs: number): void {
    if (!this.isCorrected) this.offsetMs += byMs;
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
