/** Tracks whether a node has recently needed memory for a large write, which changes how it evicts (I213 d). Pure. */

/** A small value costs less, with the segment that it opens. */
const LARGE_UNITS = 1.5;
/** A quiet partition returns its grant after this time too. */
const RECENT_MS = 1_000;

export class LargeWriteWatch {
  /** Read-only for other classes. */
  isRecent = false;
  private hasNew = false;
  private untilMs = -Infinity;

  /** Called when a write waits for `bytes` of memory. */
  onRequest(bytes: number, unitBytes: number): void {
    if (bytes > LARGE_UNITS * unitBytes) this.isRecent = this.hasNew = true;
  }

  /** Call it periodically while `isRecent`. */
  step(nowMs: number): void {
    if (this.hasNew) this.untilMs = nowMs + RECENT_MS;
    this.hasNew = false;
    this.isRecent = nowMs < this.untilMs;
  }
}
