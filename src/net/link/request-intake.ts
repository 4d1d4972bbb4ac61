/**
 * Starts the requests of a session or an accepted link in their order, as the thread's budget (I87) and the node's
 * capacity (I90 b) allow. The wait counts against their timeouts.
 */
import { DcacheError } from '../../base/errors.js';
import { Fifo } from '../../base/fifo.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { Link } from './link.js';

/** A client may have this many requests in flight even on a full node. */
const MIN_SHARE = 4;
const RECHECK_MS = 5;

/** The approximate heap size of a request in progress, without its payload. */
export const REQUEST_BYTES = 1024;
const MAX_PENDING_BYTES = 4 * 1024 * 1024;

export interface RequestIntakeDeps {
  readonly scheduler: Scheduler;
  /** The name under which the work queue schedules the requests. By default it depends on how many wait. */
  readonly command?: string;
  /** Returns the numbers of requests in flight, for requests that take up the router's capacity. */
  readonly inFlight?: { ofNode(): number; ofClient(): number };
  /** A link that is not read while its requests exceed `maxPendingBytes`. Without one, the excess starts at once. */
  readonly link?: Pick<Link, 'setPaused'>;
  readonly maxPendingBytes?: number | undefined;
}

interface Waiting {
  /** If it returns a promise, the request's bytes count until that resolves. */
  readonly start: (waitedMs: number) => Promise<void> | void;
  readonly bytes: number;
  readonly sinceMs: number;
}

export class RequestIntake {
  private readonly deps: RequestIntakeDeps;
  private readonly waiting = new Fifo<Waiting>();
  private bytes = 0;
  private isScheduled = false;
  /** A request may close its link, and the notice of that must not run within the request. */
  private isStarting = false;

  constructor(deps: RequestIntakeDeps) {
    this.deps = deps;
  }

  get length(): number {
    return this.waiting.length;
  }

  /** Returns whether a new request may start now. A caller can then save the closure that `add` takes. */
  mayStart(): boolean {
    return this.length === 0 && !this.isStarting && this.hasSpace && this.deps.scheduler.work.hasTime();
  }

  /** Starts a request after all earlier ones, at once if possible. */
  add(payloadBytes: number, start: Waiting['start']): void {
    const { link, scheduler } = this.deps;
    const bytes = link === undefined ? payloadBytes : REQUEST_BYTES + payloadBytes;
    this.count(bytes);
    if (this.mayStart()) return this.start(start, bytes, 0);
    this.waiting.push({ start, bytes, sinceMs: scheduler.nowMs() });
    // Beyond the limits of a connection, the limits of the node apply.
    if (link === undefined) while (this.isOverLimit) this.startFirst();
    if (!this.isScheduled) this.schedule();
  }

  /** Call it before a message that may refer to a waiting request. */
  startAll(): void {
    while (this.length > 0) this.startFirst();
  }

  clear(): void {
    while (this.length > 0) this.count(-this.waiting.shift()!.bytes);
  }

  private get isOverLimit(): boolean {
    return this.length > LIMITS.maxRequestsPerSession || (this.length > 0 && this.bytes > LIMITS.maxClientUnsentBytes);
  }

  private get hasSpace(): boolean {
    const { inFlight } = this.deps;
    return (
      inFlight === undefined || inFlight.ofClient() < MIN_SHARE || inFlight.ofNode() < LIMITS.maxRequestsInFlight / 2
    );
  }

  private startFirst(): void {
    const { start, bytes, sinceMs } = this.waiting.shift()!;
    this.start(start, bytes, Math.floor(this.deps.scheduler.nowMs() - sinceMs));
  }

  private start(start: Waiting['start'], bytes: number, waitedMs: number): void {
    let done: ReturnType<Waiting['start']> = undefined;
    this.isStarting = true;
    try {
      done = start(waitedMs);
    } finally {
      this.isStarting = false;
      if (done instanceof Promise) detach(done, rethrow, () => this.count(-bytes));
      else this.count(-bytes);
    }
  }

  private count(change: number): void {
    this.bytes += change;
    this.deps.link?.setPaused(this.bytes > (this.deps.maxPendingBytes ?? MAX_PENDING_BYTES));
  }

  private readonly schedule = (): void => {
    const { scheduler } = this.deps;
    this.isScheduled = this.length > 0;
    if (!this.isScheduled) return;
    if (!this.hasSpace) return void scheduler.after(RECHECK_MS, this.schedule);
    scheduler.work.enqueue(
      this.deps.command ?? (this.length > MIN_SHARE ? 'client batches' : 'client requests'),
      () => {
        while (this.length > 0 && this.hasSpace && scheduler.work.hasTime()) this.startFirst();
        this.schedule();
      },
    );
  };
}

export function expiredError(timeoutMs: number): DcacheError {
  return new DcacheError(
    'OVERLOADED',
    `the node is busy, and did not start the request within ${timeoutMs} ms; raise the timeout or reduce the concurrency`,
  );
}
