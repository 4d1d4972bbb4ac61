/**
 * Schedules the main thread's timed work: a tick every 10 ms, and less urgent maintenance on every fifth tick. Wake-ups
 * are most of an idle node's cost, so five ticks are merged into one while there is only plain request traffic, and
 * fifty while there is nothing to do.
 */
import { untilNext, type Scheduler } from '../../base/scheduling/scheduler.js';

const TICK_MS = 10;
const MAINTENANCE_TICKS = 5;
/** The number of ticks merged into one while the node is idle. */
const IDLE_COALESCED_TICKS = 10 * MAINTENANCE_TICKS;
/** The number of idle ticks after which ticks are merged. */
const IDLE_AFTER_TICKS = 20;

export interface TicksDeps {
  readonly scheduler: Scheduler;
  /** Returns whether no work needs attention within the next few milliseconds. */
  isIdle(): boolean;
  onTick(): void;
  onMaintenance(): void;
}

export class Ticks {
  private readonly deps: TicksDeps;
  private cancel: () => void = () => undefined;
  /** The number of ticks since the last maintenance tick. */
  private ticks = 0;
  private ticksWithoutWork = 0;
  private ticksWithoutRequests = 0;
  /** The number of ticks coalesced into the next one. */
  private coalescedTicks = 1;
  private stopped = false;

  constructor(deps: TicksDeps) {
    this.deps = deps;
  }

  start(): void {
    if (!this.stopped) this.next();
  }

  /** Returns to the full tick rate because there is work to do. */
  wake(): void {
    this.ticksWithoutWork = 0;
    if (this.coalescedTicks > 1 && !this.stopped) this.next();
  }

  /** Notes request traffic that waits for nothing but other nodes. */
  onTraffic(): void {
    this.ticksWithoutRequests = 0;
    if (this.coalescedTicks === IDLE_COALESCED_TICKS && !this.stopped) this.next();
  }

  stop(): void {
    this.stopped = true;
    this.cancel();
  }

  private next(): void {
    const { scheduler } = this.deps;
    this.cancel(); // A tick that found work has already scheduled the next one.
    const isQuiescent = this.ticksWithoutWork >= IDLE_AFTER_TICKS && this.deps.isIdle();
    const ticks = !isQuiescent
      ? 1
      : this.ticksWithoutRequests < IDLE_AFTER_TICKS
        ? MAINTENANCE_TICKS
        : IDLE_COALESCED_TICKS;
    this.coalescedTicks = ticks;
    const nowMs = scheduler.nowMs();
    const delayMs = isQuiescent ? untilNext(ticks * TICK_MS, nowMs) : TICK_MS;
    this.cancel = scheduler.after(delayMs, () => {
      this.ticksWithoutWork += ticks;
      this.ticksWithoutRequests += ticks;
      this.ticks += ticks;
      this.deps.onTick();
      if (this.ticks >= MAINTENANCE_TICKS) {
        this.ticks = 0;
        if (!this.stopped) this.deps.onMaintenance();
      }
      if (!this.stopped) this.next();
    });
  }
}
