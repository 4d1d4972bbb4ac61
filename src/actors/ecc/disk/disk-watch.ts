/** Tracks whether a node's disk works: its last failure, and writes and flushes that hang (I38). */
import { reasonOf } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import { FlushWatchdog } from '../../runtime/flush-watchdog.js';
import type { Journal } from './journal.js';
import type { DiskRules } from './value-disk.js';

/** A flush that no acknowledgement waits for may take this many times as long before it is overdue. */
export const UNAWAITED_TIMEOUT_FACTOR = 5;
/** A write to the page cache may have to wait for a flush. Its failover still precedes the clients' timeouts. */
export const WRITE_TIMEOUT_FACTOR = 2;
/** Writes wait for a handover until the disk has taken this many times the limit, and are refused from then on. */
export const REFUSAL_TIMEOUT_FACTOR = 4;

export interface DiskWatchDeps {
  readonly rules: DiskRules;
  readonly logger: Logger;
  onReportDue(): void;
}

export class DiskWatch {
  /** The reason why the disk lacks data that it should have, or undefined while it works. */
  failure: string | undefined;
  private readonly deps: DiskWatchDeps;
  private readonly flushes = new FlushWatchdog();
  private readonly writes = new FlushWatchdog();

  constructor(deps: DiskWatchDeps) {
    this.deps = deps;
  }

  /** Whether an operation is overdue now. */
  get isHung(): boolean {
    return this.flushes.state === 'overdue' || this.writes.state === 'overdue';
  }

  /** Whether an operation has been overdue, and no flush has completed in time since. */
  get isSuspect(): boolean {
    return this.flushes.state !== 'healthy' || this.writes.state !== 'healthy';
  }

  /** Whether the disk hangs, and the node's roles may still be on their way to other nodes. */
  get mayBeHandedOver(): boolean {
    const waitedMs = Math.max(this.flushes.waitedMs, this.writes.waitedMs);
    return this.isHung && waitedMs < REFUSAL_TIMEOUT_FACTOR * this.deps.rules.overdueMs;
  }

  /** Call it periodically. */
  check(journal: Journal, nowMs: number): void {
    const { overdueMs } = this.deps.rules;
    const flushMs = overdueMs * (journal.awaitsFlushes ? 1 : UNAWAITED_TIMEOUT_FACTOR);
    const writeMs = overdueMs * WRITE_TIMEOUT_FACTOR;
    if (this.flushes.check(journal.outstandingFlush, flushMs, nowMs))
      this.onFailure(`a flush has not completed within ${Math.round(flushMs)} ms`);
    if (this.writes.check(journal.outstandingWrite, writeMs, nowMs))
      this.onFailure(`a write has not completed within ${Math.round(writeMs)} ms`);
    if (this.isSuspect) {
      journal.requestFlush();
      journal.maybeProbe();
    }
    journal.checkLag(nowMs);
  }

  onFlushed(): void {
    this.flushes.onCompleted();
    if (this.writes.state !== 'healthy') this.writes.onCompleted();
  }

  /** Forgets the overdue operations. */
  reset(): void {
    this.flushes.reset();
    this.writes.reset();
  }

  onFailure(error: unknown): void {
    const reason = reasonOf(error);
    if (reason !== this.failure) this.deps.logger.error({ reason }, 'values cannot be written to the disk');
    this.failure = reason;
    this.deps.onReportDue();
  }

  onHealthy(): void {
    if (this.failure !== undefined) this.deps.logger.info({}, 'the disk no longer blocks writes');
    this.failure = undefined;
    this.deps.onReportDue();
  }
}
