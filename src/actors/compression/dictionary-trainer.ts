/**
 * Keeps the cluster's compression dictionary suited to its values. While this node is Raft leader, it trains a
 * dictionary on local values and proposes it if it saves enough space. It retrains periodically, because the cached
 * data changes, and retires all dictionaries after a flush (I70).
 */
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { Dictionaries, DictionaryCommand } from '../../core/cluster/dictionaries/dictionaries.js';
import type { Sample } from '../../core/compression/dictionary-trainer.js';
import type { Trial, TrialJob } from '../../core/compression/dictionary-trial.js';
import { sampleValues } from '../../core/store/compression/sample-values.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';

export interface DictionaryTimings {
  /** The interval between checks for pending work. */
  readonly checkIntervalMs: number;
  /**
   * The delay until the next trial: `retryMs` if the last dictionary was not useful, `renewMs` if a dictionary is in
   * use.
   */
  readonly retryMs: number;
  readonly renewMs: number;
  /**
   * The shorter delay that applies if much has been written since the last trial. It doubles after each unsuccessful
   * trial.
   */
  readonly changedMs: number;
  /** The minimum of locally stored bytes at which compression is worth trying. */
  readonly minStoredBytes: number;
  /** The bytes of values sampled for one trial. */
  readonly sampleBytes: number;
}

export const DICTIONARY_TIMINGS: DictionaryTimings = {
  checkIntervalMs: 2_000,
  retryMs: 600_000,
  renewMs: 3_600_000,
  changedMs: 15_000,
  minStoredBytes: 1024 * 1024,
  sampleBytes: 4 * 1024 * 1024,
};

/** The fraction of the stored data that must change for the data to count as changed. */
const CHANGED_FRACTION = 1 / 4;
/**
 * A new dictionary is adopted only if it shrinks values to at most this fraction of their size under the current one.
 */
const MAX_REPLACEMENT_RATIO = 0.9;

export const isWorthAdopting = ({ share, presentShare }: Trial): boolean =>
  share <= presentShare * MAX_REPLACEMENT_RATIO;

export interface DictionaryTrainerDeps {
  /** Whether this node compresses values. */
  readonly isOn: boolean;
  readonly timings: DictionaryTimings;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly isLeader: () => boolean;
  /** Returns whether all nodes of the cluster support Zstandard. */
  readonly mayTrain: () => boolean;
  /** Returns the registry entry FLUSH_COUNT. */
  readonly flushCount: () => number;
  /** Returns whether a key's values are never compressed. They are not trained on either. */
  readonly isExcluded: (key: Uint8Array) => boolean;
  readonly dictionaries: () => Dictionaries;
  /** Returns the stores that this node may read. */
  readonly stores: () => readonly SegmentStore[];
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** Runs a dictionary trial on another thread. */
  tryDictionary(job: TrialJob): Promise<Trial>;
  propose(command: DictionaryCommand): void;
}

export class DictionaryTrainer {
  private readonly deps: DictionaryTrainerDeps;
  private cancel: () => void = () => undefined;
  private nextTrialMs = -Infinity;
  /** The earliest time of the next trial if the stored data has changed. */
  private nextIfChangedMs = -Infinity;
  private pauseMs: number;
  /** The number of segments that had been opened at the last trial. */
  private openedBefore = 0;
  /** The number of live bytes at the last trial. */
  private storedBefore = 0;
  /** The result of the last trial that trained a dictionary and found no gain, while that is recent. */
  private fruitless: { readonly share: number; readonly untilMs: number } | undefined;
  private isTrialRunning = false;
  private stopped = false;

  constructor(deps: DictionaryTrainerDeps) {
    this.deps = deps;
    this.pauseMs = deps.timings.changedMs;
  }

  start(): void {
    const { scheduler, timings } = this.deps;
    this.cancel = scheduler.after(timings.checkIntervalMs, () => {
      if (this.stopped) return;
      this.check();
      this.start();
    });
  }

  stop(): void {
    this.stopped = true;
    this.cancel();
  }

  private check(): void {
    const { isOn, scheduler, timings, stores, isLeader } = this.deps;
    if (this.isTrialRunning || !isLeader() || this.tryRetire()) return;
    const { open, list } = this.deps.dictionaries();
    if (!isOn) {
      if (open !== 0) this.deps.propose({ type: 'close-dictionary', number: open });
      return;
    }
    if (!this.deps.mayTrain()) return;
    const nowMs = scheduler.nowMs();
    if (nowMs < Math.min(this.nextTrialMs, this.nextIfChangedMs) || list.length >= LIMITS.maxDictionaries) return;
    const sampled = stores();
    const tables = sampled.map(({ partition }) => partition.table);
    const storedBytes = tables.reduce((sum, { liveBytes }) => sum + liveBytes, 0);
    if (storedBytes < timings.minStoredBytes) return;
    const opened = tables.reduce((sum, table) => sum + table.opened, 0);
    const inUse = tables.reduce((sum, table) => sum + table.count, 0);
    // The first segments of a store are small, so their number alone would hide its growth.
    const hasGrown = storedBytes - this.storedBefore >= CHANGED_FRACTION * this.storedBefore;
    if (nowMs < this.nextTrialMs && !hasGrown && opened - this.openedBefore < CHANGED_FRACTION * inUse) return;
    this.openedBefore = opened;
    this.storedBefore = storedBytes;
    this.nextTrialMs = nowMs + timings.retryMs;
    this.nextIfChangedMs = nowMs + this.pauseMs;
    this.pauseMs = Math.min(2 * this.pauseMs, timings.retryMs);
    const samples = sampleValues(sampled, timings.sampleBytes, this.deps);
    if (samples.length > 0) void this.runTrial(samples);
  }

  /** Proposes to retire the dictionaries if the data has been flushed, and starts over. */
  private tryRetire(): boolean {
    const number = this.deps.flushCount();
    if (number <= this.deps.dictionaries().flushCount) return false;
    this.deps.propose({ type: 'retire-dictionaries', number });
    this.nextTrialMs = this.nextIfChangedMs = -Infinity;
    this.pauseMs = this.deps.timings.changedMs;
    return true;
  }

  private async runTrial(samples: readonly Sample[]): Promise<void> {
    const { logger, scheduler, timings } = this.deps;
    const { list, open, flushCount } = this.deps.dictionaries();
    const present = list.find(({ number, isZstandard }) => number === open && isZstandard)?.bytes;
    if (scheduler.nowMs() >= (this.fruitless?.untilMs ?? Infinity)) this.fruitless = undefined;
    const job = { samples, present, maxBytes: LIMITS.maxDictionaryBytes, fruitlessShare: this.fruitless?.share };
    this.isTrialRunning = true;
    try {
      const trial = await this.deps.tryDictionary(job);
      const { dictionary, share, presentShare } = trial;
      const now = this.deps.dictionaries();
      if (this.stopped || now.open !== open || !this.deps.isLeader()) return;
      // The samples may have been flushed meanwhile.
      if (this.deps.flushCount() !== flushCount) return;
      const isBetter = isWorthAdopting(trial);
      const logFields = { values: samples.length, keptPercent: Math.round(share * 100) };
      logger.info(
        { ...logFields, bytes: dictionary.length },
        isBetter ? 'trained a new compression dictionary' : 'keeping the current compression dictionary',
      );
      // A trial that has skipped training returns equal shares.
      if (!isBetter && share !== presentShare)
        this.fruitless = { share: presentShare, untilMs: scheduler.nowMs() + timings.renewMs };
      if (!isBetter) return;
      this.fruitless = undefined;
      this.nextTrialMs = scheduler.nowMs() + timings.renewMs;
      this.pauseMs = timings.changedMs;
      this.deps.propose({ type: 'open-dictionary', number: now.next, bytes: dictionary, isZstandard: true });
    } catch (error) {
      // Values stay uncompressed until the next attempt.
      logger.warn(errorFields(error), 'training a compression dictionary failed');
    } finally {
      this.isTrialRunning = false;
    }
  }
}
