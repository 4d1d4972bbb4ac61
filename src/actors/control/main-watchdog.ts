/**
 * Detects that the main thread hangs while the control thread is still running. Such a leader would keep sending
 * heartbeats without serving any client, so it transfers leadership and goes silent; a node in this state does not
 * campaign either. In ecc mode the node would still count as alive, so it stops its own heartbeats after one lease
 * duration (docs/internals/raft.md).
 */
export class MainWatchdog {
  private readonly pulse: () => number;
  private readonly limitMs: number;
  private readonly onChange: (checkHung: boolean) => void;
  private lastLiveness = -1;
  private lastChangeMs = 0;
  private hung = false;

  /**
   * @param pulse Returns a number that the main thread changes several times within `limitMs` as long as it is running.
   * @param onChange Called by `checkHung` when its result changes.
   */
  constructor(pulse: () => number, limitMs: number, onChange: (checkHung: boolean) => void) {
    this.pulse = pulse;
    this.limitMs = limitMs;
    this.onChange = onChange;
  }

  /** The last result of `checkHung`. */
  get isHung(): boolean {
    return this.hung;
  }

  /**
   * Returns whether the main thread hangs. Call it regularly.
   * @param nowMs Monotonic time.
   */
  checkHung(nowMs: number): boolean {
    const pulse = this.pulse();
    if (pulse !== this.lastLiveness) {
      this.lastLiveness = pulse;
      this.lastChangeMs = nowMs;
    }
    const checkHung = nowMs - this.lastChangeMs > this.limitMs;
    if (checkHung !== this.hung) {
      this.hung = checkHung;
      this.onChange(checkHung);
    }
    return checkHung;
  }
}
