/**
 * Detects that the main thread hangs while the control thread is still running. Such a leader would keep sending
 * heartbeats without serving any client, so it transfers leadership and goes silent; a node in this state does not
 * campaign either. In ecc mode the node would still count as alive, so it stops its own heartbeats after one lease
 * duration (docs/internals/raft.md). A thread that makes progress within one long step does not hang (I88).
 */
import { type Liveness, PROGRESS, TIMER } from '../../base/progress.js';

/** A longer step counts as an endless loop. */
export const MAX_STEP_MS = 10_000;
/** Garbage collection, native code and a wait for a CPU mark no progress. They may take this multiple of the limit. */
const UNMARKED_FACTOR = 4;
/** The time after a long step within which links reconnect and their backlog is acknowledged. */
const RECOVERY_MS = 3_000;
const MAX_BEAT_MS = 200;
const BEAT_SHARE = 0.4;

/** Returns the interval at which the main thread must increment its timer counter, for a watchdog with that limit. */
export function beatMs(limitMs: number): number {
  return Math.max(1, Math.min(MAX_BEAT_MS, Math.floor(limitMs * BEAT_SHARE)));
}

export class MainWatchdog {
  /** The last result of `checkHung`. This field and the next are read-only for other classes. */
  isHung = false;
  /** The duration of the longest recent step that exceeded the limit without hanging, or 0. */
  longStepMs = 0;
  private readonly liveness: () => Liveness;
  private readonly limitMs: number;
  private readonly onChange: (isHung: boolean) => void;
  private readonly isRunnable: (() => boolean) | undefined;
  private runnableAtMs = -Infinity;
  private readonly counts = [NaN, NaN];
  private readonly changedAtMs = [0, 0];
  private longStepAtMs = 0;

  /** @param onChange Called by `checkHung` when its result changes. */
  constructor(
    liveness: () => Liveness,
    limitMs: number,
    onChange: (isHung: boolean) => void,
    isRunnable?: () => boolean,
  ) {
    this.isRunnable = isRunnable;
    this.liveness = liveness;
    this.limitMs = limitMs;
    this.onChange = onChange;
  }

  /** Returns whether the main thread hangs. Call it regularly, with monotonic time. */
  checkHung(nowMs: number): boolean {
    const [stepMs, idleMs] = [this.ageOf(TIMER, nowMs), this.ageOf(PROGRESS, nowMs)];
    if (stepMs > this.limitMs / 2 && this.isRunnable?.() === true) this.runnableAtMs = nowMs;
    const maxIdleMs = this.limitMs * (nowMs - this.runnableAtMs <= this.limitMs ? UNMARKED_FACTOR : 1);
    const isHung = stepMs > this.limitMs && (Math.min(stepMs, idleMs) > maxIdleMs || stepMs > MAX_STEP_MS);
    if (isHung || nowMs - this.longStepAtMs > RECOVERY_MS) this.longStepMs = 0;
    if (!isHung && stepMs > Math.max(this.limitMs, this.longStepMs))
      [this.longStepMs, this.longStepAtMs] = [Math.floor(stepMs), nowMs];
    if (isHung !== this.isHung) {
      this.isHung = isHung;
      this.onChange(isHung);
    }
    return isHung;
  }

  private ageOf(counter: number, nowMs: number): number {
    const count = Atomics.load(this.liveness(), counter);
    if (count !== this.counts[counter]) this.changedAtMs[counter] = nowMs;
    this.counts[counter] = count;
    return nowMs - this.changedAtMs[counter]!;
  }
}
