/**
 * When the main thread of a node looks after what waits for time: every 10 ms, and at every fifth of these ticks after what may wait longer.
 * While requests only come and go five of them are one, and fifty while there is nothing to do: to wake up is most of what an idle node costs.
 */
import { untilNext, type Scheduler } from '../runtime/scheduler.js';

const TICK_MS = 10;
const UPKEEP_TICKS = 5;
/** Of these while nothing happens. */
const RARE_TICKS = 10 * UPKEEP_TICKS;
/** After so many ticks without anything to do they become rare. */
const QUIET_TICKS = 20;

export interface TicksDeps {
  readonly scheduler: Scheduler;
  /** Nothing has to go on within a few milliseconds. */
  isAtRest(): boolean;
  /** @param lateMs after it was due: how busy the thread is */
  onTick(lateMs: number): void;
  onUpkeep(): void;
}

export class Ticks {
  private readonly deps: TicksDeps;
  private cancel: () => void = () => undefined;
  /** Since the last upkeep. */
  private ticks = 0;
  private ticksWithoutWork = 0;
  private ticksWithoutRequests = 0;
  /** How many the next one stands for. */
  private together = 1;
  private stopped = false;

  constructor(deps: TicksDeps) {
    this.deps = deps;
  }

  start(): void {
    if (!this.stopped) this.next();
  }

  /** There is something to do. */
  wake(): void {
    this.ticksWithoutWork = 0;
    if (this.together > 1 && !this.stopped) this.next();
  }

  /** Requests come and go, and wait for nothing but other nodes. */
  stir(): void {
    this.ticksWithoutRequests = 0;
    if (this.together === RARE_TICKS && !this.stopped) this.next();
  }

  stop(): void {
    this.stopped = true;
    this.cancel();
  }

  private next(): void {
    const { scheduler } = this.deps;
    this.cancel(); // the next one is planned already if a tick has itself found something to do
    const isCalm = this.ticksWithoutWork >= QUIET_TICKS && this.deps.isAtRest();
    const ticks = !isCalm ? 1 : this.ticksWithoutRequests < QUIET_TICKS ? UPKEEP_TICKS : RARE_TICKS;
    this.together = ticks;
    const nowMs = scheduler.nowMs();
    const delayMs = isCalm ? untilNext(ticks * TICK_MS, nowMs) : TICK_MS;
    const dueMs = nowMs + delayMs;
    this.cancel = scheduler.after(delayMs, () => {
      this.ticksWithoutWork += ticks;
      this.ticksWithoutRequests += ticks;
      this.ticks += ticks;
      this.deps.onTick(scheduler.nowMs() - dueMs);
      if (this.ticks >= UPKEEP_TICKS) {
        this.ticks = 0;
        if (!this.stopped) this.deps.onUpkeep();
      }
      if (!this.stopped) this.next();
    });
  }
}
