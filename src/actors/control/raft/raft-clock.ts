/**
 * Drives Raft's ticks. Wake-ups are most of an idle node's cost, so ticks on which nothing can become due are delivered
 * in a batch: at the latest with the tick that is due, and before a peer's message is handled, so that each message
 * counts from its arrival.
 *
 * Invariant: no more ticks are delivered than the elapsed time allows. Messages may have arrived while this thread was
 * not running, so they get an event-loop iteration before the node campaigns.
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';

/** The longest time between wake-ups, which bounds how stale the visible cluster state can be. */
const MAX_SLEEP_MS = 200;
/** Timers may fire this much too early by the `nowMs` clock. */
const EARLY_MS = 1;

export interface RaftClockDeps {
  readonly scheduler: Scheduler;
  readonly tickMs: number;
  readonly isLeader: () => boolean;
  /** Returns the number of ticks until Raft has work to do, at least 1. */
  readonly ticksUntilDue: () => number;
  /** @param isAwake True if the thread was woken for these ticks, false if a message is about to be handled. */
  onTicks(count: number, isAwake: boolean): void;
}

export class RaftClock {
  private readonly deps: RaftClockDeps;
  /** The time up to which ticks have been delivered. */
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

  /** Delivers the elapsed ticks before a message is handled. A tick that is due is left to the timer. */
  onMessages(): void {
    if (!this.stopped) this.advance(false);
  }

  /** Reschedules the timer after a role change, since work may now be due earlier. */
  onRole(): void {
    if (this.stopped || this.nextMs >= this.dueMs) return;
    this.cancel();
    this.plan();
  }

  private get coalescedTicks(): number {
    const max = Math.max(1, Math.floor(MAX_SLEEP_MS / this.deps.tickMs));
    return Math.min(max, this.deps.ticksUntilDue());
  }

  private get nextMs(): number {
    return this.lastMs + this.coalescedTicks * this.deps.tickMs;
  }

  private plan(): void {
    const { scheduler } = this.deps;
    this.dueMs = this.nextMs;
    this.cancel = scheduler.after(Math.max(EARLY_MS, this.dueMs - scheduler.nowMs()), () => {
      this.advance(true);
      if (!this.stopped) this.plan();
    });
  }

  private advance(mayAct: boolean): void {
    const { scheduler, tickMs, isLeader } = this.deps;
    const nowMs = scheduler.nowMs();
    const passed = Math.floor((nowMs - this.lastMs + EARLY_MS) / tickMs);
    if (passed < 1) return;
    const { coalescedTicks } = this;
    const isLate = passed > coalescedTicks;
    const acts = mayAct && (!isLate || isLeader() || coalescedTicks === 1);
    const ticks = Math.min(passed, acts ? coalescedTicks : coalescedTicks - 1);
    if (ticks === 0) return;
    this.lastMs = isLate ? nowMs : this.lastMs + ticks * tickMs;
    this.deps.onTicks(ticks, mayAct);
  }
}
