/** Repeats a long read-only job on demand, in time slices, and with a bounded share of the CPU time. */
import type { Paced } from '../../base/paced.js';

const SLICE_MS = 4;
/** After a pass, the next one waits for this multiple of its CPU time. */
const PAUSE_FACTOR = 50;

export class BackgroundPass {
  private readonly begin: () => Paced<void>;
  private readonly onFailed: (error: unknown) => void;
  /** Infinity while a pass is running, and after `stop`. */
  private nextAtMs = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(begin: () => Paced<void>, onFailed: (error: unknown) => void) {
    this.begin = begin;
    this.onFailed = onFailed;
  }

  /** Starts a pass if one is due, and runs its first slice. */
  maybeStart(): void {
    if (performance.now() < this.nextAtMs) return;
    this.nextAtMs = Infinity;
    this.slice(this.begin(), 0);
  }

  stop(): void {
    this.nextAtMs = Infinity;
    clearTimeout(this.timer);
  }

  private slice(pass: Paced<void>, earlierMs: number): void {
    const startMs = performance.now();
    let isDone = false;
    try {
      while (!isDone && performance.now() < startMs + SLICE_MS) isDone = pass.next().done === true;
    } catch (error) {
      this.onFailed(error);
      isDone = true;
    }
    const spentMs = earlierMs + performance.now() - startMs;
    if (isDone) this.nextAtMs = performance.now() + PAUSE_FACTOR * spentMs;
    else this.timer = setTimeout(() => this.slice(pass, spentMs), SLICE_MS).unref();
  }
}
