/**
 * Raft's clock. Ticks on which nothing can become due pass together, since to wake up is most of what an idle node costs: at the latest with
 * the one that is due, and before a message of a peer is handled, so that each counts from when it came.
 *
 * Invariant: no more ticks pass than there was time for. While this thread did not run, messages may have come that it has not seen: before it
 * stands for election, they get a turn.
 */
import type { Scheduler } from '../../runtime/scheduler.js';

/** Whoever looks at the state of the cluster sees it this old at most. */
const LONGEST_MS = 200;
/** Timers may fire that much too early by the clock of `nowMs`. */
const EARLY_MS = 1;

export interface RaftClockDeps {
  readonly scheduler: Scheduler;
  readonly tickMs: number;
  readonly isLeader: () => boolean;
  /** The tick on which Raft has something to do, counted from the next one on; at least 1. */
  readonly ticksUntilDue: () => number;
  /** @param isAwake this thread was woken for it: otherwise a message follows */
  onTicks(count: number, isAwake: boolean): void;
}

export class RaftClock {
  private readonly deps: RaftClockDeps;
  /** Ticks have passed until then. */
  private lastMs = 0;
  private dueMs = Infinity;
  private cancel: () => void = () => undefined;
  private stopped = false;

  constructor(deps: RaftClockDeps) {
    this.deps = deps;
  }

  start(): void {
    this.lastMs = this.deps.scheduler.nowMs();
    this.plan();
  }

  stop(): void {
    this.stopped = true;
    this.cancel();
  }

  /** A message is about to be handled. What is due stays for the timer. */
  onMessages(): void {
    if (!this.stopped) this.pass(false);
  }

  /** This node has another role: something may be due earlier. */
  onRole(): void {
    if (this.stopped || this.nextMs >= this.dueMs) return;
    this.cancel();
    this.plan();
  }

  private get together(): number {
    const most = Math.max(1, Math.floor(LONGEST_MS / this.deps.tickMs));
    return Math.min(most, this.deps.ticksUntilDue());
  }

  private get nextMs(): number {
    return this.lastMs + this.together * this.deps.tickMs;
  }

  private plan(): void {
    const { scheduler } = this.deps;
    this.dueMs = this.nextMs;
    this.cancel = scheduler.after(Math.max(EARLY_MS, this.dueMs - scheduler.nowMs()), () => {
      this.pass(true);
      if (!this.stopped) this.plan();
    });
  }

  private pass(mayAct: boolean): void {
    const { scheduler, tickMs, isLeader } = this.deps;
    const nowMs = scheduler.nowMs();
    const passed = Math.floor((nowMs - this.lastMs + EARLY_MS) / tickMs);
    if (passed < 1) return;
    const { together } = this;
    const isLate = passed > together;
    const acts = mayAct && (!isLate || isLeader() || together === 1);
    const ticks = Math.min(passed, acts ? together : together - 1);
    if (ticks === 0) return;
    this.lastMs = isLate ? nowMs : this.lastMs + ticks * tickMs;
    this.deps.onTicks(ticks, mayAct);
  }
}
