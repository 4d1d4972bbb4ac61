/**
 * One thread of a simulated process, with its timers and an event loop that runs one task at a time in arrival order.
 * It can be stalled (by a garbage collection, a SIGSTOP or a slow disk), and it exits with its process. Its clock runs
 * at its own rate.
 */
import { BackgroundQueue } from '../../src/base/scheduling/background-queue.js';
import { LeaseClock } from '../../src/base/scheduling/lease-clock.js';
import type { Scheduler } from '../../src/base/scheduling/scheduler.js';
import { WorkQueue, type WorkQueueDeps } from '../../src/base/scheduling/work-queue.js';
import type { VirtualTime } from './virtual-time.js';

/** The duration of an idle event-loop iteration. */
const SLICE_MS = 0.02;

/** The clocks of a machine, which its threads share. */
export class MachineClock {
  private readonly time: VirtualTime;
  private pausedMs = 0;
  private stoppedAtMs: number | undefined;
  private isSuspended = false;
  /** The part of `pausedMs` in which only the monotonic clock stood still. */
  private suspendedMs = 0;
  /** The sum of the steps of the wall clock, as leases see it. */
  steppedMs = 0;

  constructor(time: VirtualTime) {
    this.time = time;
  }

  /** The monotonic clock. */
  get nowMs(): number {
    return (this.stoppedAtMs ?? this.time.nowMs) - this.pausedMs;
  }

  get bootMs(): number {
    return this.nowMs + this.suspendedMs + (this.isSuspended ? this.stoppedForMs : 0);
  }

  /** Stops all clocks, as some hypervisors do. */
  stop(): void {
    this.stoppedAtMs ??= this.time.nowMs;
  }

  /** Stops only the monotonic clock. */
  suspend(): void {
    this.isSuspended ||= this.stoppedAtMs === undefined;
    this.stop();
  }

  resume(): void {
    this.pausedMs += this.stoppedForMs;
    if (this.isSuspended) this.suspendedMs += this.stoppedForMs;
    this.stoppedAtMs = undefined;
    this.isSuspended = false;
  }

  private get stoppedForMs(): number {
    return this.time.nowMs - (this.stoppedAtMs ?? this.time.nowMs);
  }
}

export interface ThreadOptions {
  /** The default is the world's clock. */
  readonly machine?: MachineClock;
  /** The rate of this thread's monotonic clock, relative to true time. */
  readonly clockRate: number;
  /** A task threw. */
  readonly onDefect: (error: unknown) => void;
}

export class SimThread implements Scheduler {
  private readonly eventLoop: WorkQueueDeps = {
    nowMs: () => this.nowMs() + (this.effectMs - this.time.nowMs) * this.options.clockRate,
    nextIteration: (task) => this.nextIteration(task),
    afterMicrotasks: (task) => this.soon(task),
  };
  readonly work: WorkQueue = new WorkQueue(this.eventLoop);
  readonly background: BackgroundQueue = new BackgroundQueue({ ...this.eventLoop, after: this.after.bind(this) });
  readonly leaseClock: LeaseClock;
  /** The duration of each program that the thread runs in one step. */
  programMs = 0;
  /** How long a task waits for the next iteration. Requests arrive between the steps of an operation only meanwhile. */
  iterationMs = SLICE_MS;
  /** The total duration of its computations. */
  cpuMs = 0;
  private readonly time: VirtualTime;
  private readonly options: ThreadOptions;
  private readonly waiting: (() => void)[] = [];
  private iterationCount = 0;
  private hasExited = false;
  private held = false;
  /** The thread is blocked in a system call until this time. */
  private busyUntilMs = 0;
  private computesUntilMs = 0;
  private wakeScheduled = false;
  private readonly exitListeners = new Set<() => void>();

  constructor(time: VirtualTime, options: ThreadOptions) {
    this.time = time;
    this.options = options;
    const { machine, clockRate } = options;
    const bootMs = (): number => (machine?.bootMs ?? time.nowMs) * clockRate;
    const wallMs = (): number => bootMs() + (machine?.steppedMs ?? 0);
    this.leaseClock = new LeaseClock({ monotonicMs: () => this.nowMs(), wallMs, bootMs });
  }

  get alive(): boolean {
    return !this.hasExited;
  }

  get paused(): boolean {
    return this.held;
  }

  /** Whether a task that is posted now runs at once. */
  get isFree(): boolean {
    return !this.hasExited && this.waiting.length === 0 && !this.held && this.busyUntilMs <= this.time.nowMs;
  }

  /** Grows with everything that the thread does. */
  get iterations(): number {
    return this.iterationCount;
  }

  /** The time at which the thread's current actions become visible to others. */
  get effectMs(): number {
    return Math.max(this.time.nowMs, this.busyUntilMs);
  }

  /** Queues a task for the thread, from its own timers or from outside. */
  post(task: () => void): void {
    if (this.hasExited) return;
    if (this.isFree) {
      this.perform(task);
      return;
    }
    this.waiting.push(task);
    this.wakeLater();
  }

  /** The running task takes this long in a blocking call. */
  block(durationMs: number): void {
    this.busyUntilMs = this.effectMs + durationMs;
  }

  /** Works like `block`, for a computation that marks its progress (I88). */
  compute(durationMs: number): void {
    this.block(durationMs);
    this.cpuMs += durationMs;
    this.computesUntilMs = this.busyUntilMs;
  }

  get progress(): number {
    return Math.floor(Math.min(this.time.nowMs, this.computesUntilMs));
  }

  pause(): void {
    this.held = true;
  }

  resume(): void {
    this.held = false;
    this.wakeLater();
  }

  /** Stops the thread permanently. */
  terminate(): void {
    if (this.hasExited) return;
    this.hasExited = true;
    this.waiting.length = 0;
    for (const listener of this.exitListeners) listener();
    this.exitListeners.clear();
  }

  /** Calls `listener` when the thread ends, and returns the function that unregisters it. */
  onExit(listener: () => void): () => void {
    this.exitListeners.add(listener);
    return () => this.exitListeners.delete(listener);
  }

  soon(task: () => void): void {
    queueMicrotask(() => this.perform(task));
  }

  nextIteration(task: () => void): void {
    this.time.after(this.iterationMs, () => this.post(task));
  }

  whenBatched(task: () => void): void {
    this.nextIteration(task);
  }

  after(delayMs: number, task: () => void): () => void {
    let cancelled = false;
    // A timer never fires in the iteration that sets it. Otherwise a tiny remaining wait could stall virtual time.
    const cancel = this.time.after(Math.max(SLICE_MS, delayMs / this.options.clockRate), () =>
      this.post(() => {
        if (!cancelled) task();
      }),
    );
    return () => {
      cancelled = true;
      cancel();
    };
  }

  nowMs(): number {
    return (this.options.machine ?? this.time).nowMs * this.options.clockRate;
  }

  private perform(task: () => void): void {
    if (this.hasExited) return;
    this.iterationCount++;
    try {
      task();
    } catch (error) {
      this.options.onDefect(error);
    }
  }

  private wakeLater(): void {
    if (this.wakeScheduled || this.held || this.hasExited) return;
    this.wakeScheduled = true;
    this.time.at(this.busyUntilMs, () => {
      this.wakeScheduled = false;
      if (this.held || this.hasExited) return;
      const task = this.waiting.shift();
      if (task !== undefined) this.perform(task);
      if (this.waiting.length > 0) this.wakeLater();
    });
  }
}
