/** This module paces reconnects. */
import { Backoff, type BackoffRange } from '../../base/backoff.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** Redials a link that should always be up. Links that are opened on demand use a LinkPool instead. */
export class Reconnector extends Backoff {
  private readonly scheduler: Scheduler;
  private readonly dial: () => void;
  /** Set while a reconnect is scheduled. */
  private cancelTimer: (() => void) | undefined;
  /** The last peer incarnation that cut the backoff short, and when that happened. */
  private lastSeen: { readonly incarnation: number; readonly atMs: number } | undefined;

  constructor(range: BackoffRange, scheduler: Scheduler, dial: () => void) {
    super(range);
    this.scheduler = scheduler;
    this.dial = dial;
  }

  /** Dials after the next delay, which jitter scales by a factor of 0.5 to 1.5. */
  schedule(): void {
    this.cancelTimer = this.scheduler.after(this.next() * (0.5 + Math.random()), () => this.dialNow());
  }

  /**
   * Ends the backoff because the peer has connected to this node and so must be reachable. This happens at most once per
   * longest delay for each incarnation; otherwise two ends whose links break immediately would keep triggering each other.
   */
  onPeerSeen(incarnation: number): void {
    const { lastSeen } = this;
    const atMs = this.scheduler.nowMs();
    if (lastSeen?.incarnation === incarnation && atMs - lastSeen.atMs < this.range.maxDelayMs) return;
    this.lastSeen = { incarnation, atMs };
    this.reset();
    if (this.cancelTimer !== undefined) this.dialNow();
  }

  cancel(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
  }

  private dialNow(): void {
    this.cancel();
    this.dial();
  }
}
