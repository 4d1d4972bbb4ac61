/** A scheduler in virtual time. Tasks run only when the test lets them, in a deterministic order. */
import { BackgroundQueue } from '../../src/base/scheduling/background-queue.js';
import { LeaseClock } from '../../src/base/scheduling/lease-clock.js';
import type { Scheduler } from '../../src/base/scheduling/scheduler.js';
import { WorkQueue, type WorkQueueDeps } from '../../src/base/scheduling/work-queue.js';

interface Timer {
  readonly atMs: number;
  readonly task: () => void;
}

export class VirtualScheduler implements Scheduler {
  private readonly eventLoop: WorkQueueDeps = {
    nowMs: () => this.now,
    nextIteration: (task) => this.nextIteration(task),
    afterMicrotasks: (task) => this.soon(task),
  };
  readonly work: WorkQueue = new WorkQueue(this.eventLoop);
  readonly background: BackgroundQueue = new BackgroundQueue({ ...this.eventLoop, after: this.after.bind(this) });
  private now = 0;
  /** How far the wall clock is ahead. A test raises it for a suspend. */
  wallAheadMs = 0;
  readonly leaseClock = new LeaseClock({
    monotonicMs: () => this.now,
    wallMs: () => this.now + this.wallAheadMs,
    bootMs: () => NaN,
  });
  private readonly thisIteration: (() => void)[] = [];
  private readonly laterIterations: (() => void)[] = [];
  private timers: Timer[] = [];
  /** The number of event-loop iterations so far. */
  iterations = 0;

  soon(task: () => void): void {
    this.thisIteration.push(task);
  }

  nextIteration(task: () => void): void {
    this.laterIterations.push(task);
  }

  whenBatched(task: () => void): void {
    this.nextIteration(task);
  }

  after(delayMs: number, task: () => void): () => void {
    const timer = { atMs: this.now + delayMs, task };
    this.timers.push(timer);
    return () => {
      this.timers = this.timers.filter((other) => other !== timer);
    };
  }

  nowMs(): number {
    return this.now;
  }

  /** Blocks the thread for that long, so that timers due meanwhile fire late. */
  hold(ms: number): void {
    this.now += ms;
  }

  /** Runs everything that needs no time to pass, promise reactions included. */
  async settle(): Promise<void> {
    for (;;) {
      for (let task = this.thisIteration.shift(); task !== undefined; task = this.thisIteration.shift()) task();
      await new Promise((resolve) => setImmediate(resolve)); // all promise reactions have run by then
      if (this.thisIteration.length > 0) continue;
      const task = this.laterIterations.shift();
      if (task === undefined) return;
      this.iterations += 1;
      task();
    }
  }

  /** Lets `ms` pass, with every timer at its time. */
  async advance(ms: number): Promise<void> {
    const end = this.now + ms;
    await this.settle();
    for (;;) {
      const [next] = this.timers.filter(({ atMs }) => atMs <= end).sort((a, b) => a.atMs - b.atMs);
      if (next === undefined) break;
      this.timers = this.timers.filter((timer) => timer !== next);
      this.now = Math.max(this.now, next.atMs);
      next.task();
      await this.settle();
    }
    this.now = end;
  }
}
