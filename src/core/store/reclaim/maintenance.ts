/**
 * This module paces the cleaning, expiry and eviction of a store by its writes and ticks. The pace depends only on the
 * sequence of changes, so that replicas in raft mode decide alike.
 */
import type { Plugger } from '../holes/plugger.js';
import type { Cleaner } from './cleaner.js';
import type { Expirer } from './expirer.js';
import type { MemoryLimiter } from './memory-limiter.js';
import type { SpaceAllocator } from './space-allocator.js';
import { maybeMoveSurvivors, type SurvivorsDeps } from './survivors.js';

/** The maximum bytes that cleaning moves per byte written, which is enough for victims that are 7/8 live. */
const CLEANING_PER_BYTE = 8;
const EXPIRY_PER_WRITE_BYTES = 128;
/** The bytes counted for each change in addition to its record, so that deletes also drive cleaning. */
const CHANGE_BYTES = 32;
/** Expiry is uneven, so less than all of the recent writes must do. */
const MOSTLY_EXPIRED_SHARE = 3 / 4;

/** The part of SegmentStore that this module uses. */
interface MaintainedStore {
  readonly limiter: MemoryLimiter;
  readonly cleaner: Cleaner;
  readonly expirer: Expirer;
  readonly allocator: SpaceAllocator;
  readonly plugger: Plugger;
  readonly clockMs: number;
  readonly mustEvict: boolean;
}

export class Maintenance {
  /** The bytes that changes have written. In ecc mode, maintenance lets the sum decay. */
  recentBytes = 0;
  /**
   * Set while a change must be one atomic step for replicas. Cleaning is then deferred to `catchUp`, which does it for
   * `cleaningDebtBytes`.
   */
  defersCleaning = false;
  /** Set while expiry, cleaning and eviction are quarantined. Only what a write needs for its own space continues. */
  isPaused = false;
  /** Whether they are running. It stays set if they throw, and so tells the trigger of an internal error (I167). */
  isRunning = false;
  private cleaningDebtBytes = 0;
  /** The bytes still to be written before a merge is considered again. */
  private untilMergeBytes = 0;
  private readonly store: MaintainedStore;
  private readonly survivors: SurvivorsDeps;

  constructor(store: MaintainedStore, survivors: SurvivorsDeps) {
    this.store = store;
    this.survivors = survivors;
  }

  get mostlyExpires(): boolean {
    return this.store.expirer.recentBytes > MOSTLY_EXPIRED_SHARE * this.recentBytes;
  }

  /** Spends about `budgetBytes` on expiry, cleaning and reaching a lowered limit. */
  step(budgetBytes: number, mayClean: boolean): void {
    if (!this.tryBegin()) return;
    this.store.expirer.step(this.store.clockMs, budgetBytes);
    if (this.store.mustEvict) this.store.allocator.evictTo(this.store.limiter.liveLimitBytes, budgetBytes);
    if (mayClean) this.store.cleaner.step(budgetBytes);
    this.end();
  }

  get hasCleaningDebt(): boolean {
    return this.cleaningDebtBytes > 0;
  }

  /** Does some of the deferred cleaning, about `budgetBytes` of moves. */
  catchUp(budgetBytes: number): void {
    if (!this.tryBegin()) return void (this.cleaningDebtBytes = 0);
    if (this.untilMergeBytes < 0) this.avoidCleaning();
    const bytes = Math.min(this.cleaningDebtBytes, budgetBytes / CLEANING_PER_BYTE);
    this.cleaningDebtBytes = this.store.cleaner.step(bytes * CLEANING_PER_BYTE) ? this.cleaningDebtBytes - bytes : 0;
    this.end();
  }

  /** Does the cleaning and expiry that the writes of one atomic step have deferred. */
  afterStep(writes: number, writtenBytes: number): void {
    if (this.tryBegin()) this.store.expirer.step(this.store.clockMs, writes * EXPIRY_PER_WRITE_BYTES);
    this.catchUp((writtenBytes + writes * CHANGE_BYTES) * CLEANING_PER_BYTE);
  }

  /** Does the cleaning and expiry that accompany a change which has written this many bytes. */
  afterChange(writtenBytes: number): void {
    this.recentBytes += writtenBytes;
    this.untilMergeBytes -= writtenBytes;
    if (this.defersCleaning) return void (this.cleaningDebtBytes += writtenBytes + CHANGE_BYTES);
    if (!this.tryBegin()) return;
    if (this.untilMergeBytes < 0) this.avoidCleaning();
    this.store.cleaner.step((writtenBytes + CHANGE_BYTES) * CLEANING_PER_BYTE);
    this.store.expirer.step(this.store.clockMs, EXPIRY_PER_WRITE_BYTES);
    this.end();
  }

  private avoidCleaning(): void {
    maybeMoveSurvivors(this.survivors);
    this.untilMergeBytes = this.store.plugger.maybeMerge();
  }

  private tryBegin(): boolean {
    if (this.isPaused) this.store.limiter.settle();
    return (this.isRunning = !this.isPaused);
  }

  private end(): void {
    this.store.limiter.settle();
    this.isRunning = false;
  }
}
