/**
 * Starts the requests of a session or client link in their order, as the thread's budget (I87) and the node's capacity
 * (I90 b) allow. The wait counts against their timeouts.
 */
import { DcacheError } from '../../base/errors.js';
import { Fifo } from '../../base/fifo.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** A client may have this many requests in flight even on a full node. */
const MIN_SHARE = 4;
const RECHECK_MS = 5;

export interface RequestIntakeDeps {
  readonly scheduler: Scheduler;
  /** These return the numbers of requests in flight. */
  ofNode(): number;
  ofClient(): number;
}

interface Waiting {
  readonly start: (waitedMs: number) => void;
  readonly bytes: number;
  readonly sinceMs: number;
}

export class RequestIntake {
  private readonly deps: RequestIntakeDeps;
  private waiting = new Fifo<Waiting>();
  private bytes = 0;
  private isScheduled = false;

  constructor(deps: RequestIntakeDeps) {
    this.deps = deps;
  }

  get length(): number {
    return this.waiting.length;
  }

  /** Returns whether a new request may start now. Otherwise it must be passed to `add`. */
  tryAdmit(): boolean {
    return this.length === 0 && this.hasSpace && this.deps.scheduler.work.hasTime();
  }

  add(bytes: number, start: Waiting['start']): void {
    this.waiting.push({ start, bytes, sinceMs: this.deps.scheduler.nowMs() });
    this.bytes += bytes;
    // Beyond the limits of a connection, the limits of the node apply.
    while (this.length > LIMITS.maxRequestsPerSession || this.bytes > LIMITS.maxClientBacklogBytes) this.startFirst();
    if (!this.isScheduled) this.schedule();
  }

  /** Call it before a message that may refer to a waiting request. */
  startAll(): void {
    while (this.length > 0) this.startFirst();
  }

  clear(): void {
    this.waiting = new Fifo();
    this.bytes = 0;
  }

  private get hasSpace(): boolean {
    return this.deps.ofClient() < MIN_SHARE || this.deps.ofNode() < LIMITS.maxRequestsInFlight / 2;
  }

  private startFirst(): void {
    const { start, bytes, sinceMs } = this.waiting.shift()!;
    this.bytes -= bytes;
    start(Math.floor(this.deps.scheduler.nowMs() - sinceMs));
  }

  private readonly schedule = (): void => {
    const { scheduler } = this.deps;
    this.isScheduled = this.length > 0;
    if (!this.isScheduled) return;
    if (!this.hasSpace) return void scheduler.after(RECHECK_MS, this.schedule);
    scheduler.work.enqueue(this.length > MIN_SHARE ? 'client batches' : 'client requests', () => {
      while (this.length > 0 && this.hasSpace && scheduler.work.hasTime()) this.startFirst();
      this.schedule();
    });
  };
}

export function expiredError(timeoutMs: number): DcacheError {
  return new DcacheError(
    'OVERLOADED',
    `the node is busy, and did not start the request within ${timeoutMs} ms; raise the timeout or reduce the concurrency`,
  );
}
