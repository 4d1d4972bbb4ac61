/**
 * Keeps the cluster's compression dictionary suited to its values. While this node is Raft leader, it trains a
 * dictionary on the values of all primaries and proposes it if it saves enough space. It retires all dictionaries after
 * a flush (I70). Every primary watches its own values, and asks for a trial when they have changed (I81).
 */
import { Backoff } from '../../base/backoff.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import {
  type Dictionaries,
  type DictionaryCommand,
  retiredDictionaryCount,
} from '../../core/cluster/dictionaries/dictionaries.js';
import type { Trial, TrialJob } from '../../core/compression/dictionary-trial.js';
import {
  type NodeSample,
  type SampledValue,
  sampleValues,
  withOwners,
} from '../../core/store/compression/sample-values.js';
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

/** Each primary may fill this fraction of an equal share of the sample, since the others may have nothing compressible. */
const MIN_SHARE = 1 / 4;
/** An import waits this long for a change of the dictionaries, and looks for it at this interval. */
const CHANGE_TIMEOUT_MS = 10_000;
const POLL_MS = 10;
/** A retirement that takes longer is reported. */
const SLOW_RETIREMENT_MS = 60_000;

export const isWorthAdopting = ({ share, presentShare }: Trial): boolean =>
  share <= presentShare * MAX_REPLACEMENT_RATIO;

/** The other nodes, if they hold other values than this one. */
export interface TrainingPeers {
  /** Returns a function for each running node, which calls its `sample`. */
  samplers(): readonly ((maxBytes: number) => Promise<NodeSample>)[];
  /** Calls `onTrialRequested` at the leader. */
  requestTrial(): Promise<void>;
}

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
  /** Set in ecc mode. */
  peers: TrainingPeers | undefined;
  private readonly deps: DictionaryTrainerDeps;
  private cancel: () => void = () => undefined;
  private nextTrialMs = -Infinity;
  /** The earliest time of the next trial if the stored data has changed. */
  private nextIfChangedMs = -Infinity;
  private readonly backoff: Backoff;
  /** The number of segments that had been opened at the last trial. */
  private openedBefore = 0;
  /** The number of live bytes at the last trial. */
  private storedBefore = 0;
  /** The result of the last trial that trained a dictionary and found no gain, while that is recent. */
  private fruitless: { readonly share: number; readonly untilMs: number } | undefined;
  /** The dictionaries that the schedule has been adapted to. */
  private seen = { open: 0, flushCount: 0 };
  private isTrialRequested = false;
  private nextRequestMs = -Infinity;
  private warnAtMs = Infinity;
  private trial: Promise<number | undefined> | undefined;
  private stopped = false;

  constructor(deps: DictionaryTrainerDeps) {
    this.deps = deps;
    this.backoff = new Backoff({ initialDelayMs: deps.timings.changedMs, maxDelayMs: deps.timings.retryMs });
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

  /** Samples the local values for a trial. With a `maxBytes` of 0 it only measures them. */
  sample(maxBytes: number): NodeSample {
    const { scheduler, timings, stores } = this.deps;
    const { storedBytes, opened } = this.measure();
    if (maxBytes === 0) return { storedBytes, values: [] };
    this.adaptSchedule();
    this.openedBefore = opened;
    this.storedBefore = storedBytes;
    this.nextTrialMs = scheduler.nowMs() + timings.retryMs;
    this.nextIfChangedMs = scheduler.nowMs() + this.backoff.next();
    const values = this.deps.isOn ? sampleValues(stores(), Math.min(maxBytes, timings.sampleBytes), this.deps) : [];
    return { storedBytes, values };
  }

  onTrialRequested(): void {
    this.isTrialRequested = true;
  }

  /**
   * Runs a trial that includes values which are about to be written (I78). Resolves once the new dictionary is open on
   * this node, or if there will be none. Rejects with NO_LEADER if the leader has changed.
   */
  async trainFor(input: readonly SampledValue[]): Promise<void> {
    const { dictionaries, flushCount, isLeader, isExcluded, timings } = this.deps;
    if (!this.deps.isOn) return;
    if (this.tryRetire()) await this.until(() => dictionaries().flushCount >= flushCount());
    if (dictionaries().open === 0) await this.until(() => this.mayOpen);
    while (this.trial !== undefined) await this.untilOpen(await this.trial);
    let bytes = 0;
    const values = input.filter(
      (value) => !isExcluded(value.key) && (bytes += value.bytes.length) <= timings.sampleBytes,
    );
    if (this.mayOpen) await this.untilOpen(await this.startTrial(values));
    if (this.stopped || !isLeader())
      throw new DcacheError('NO_LEADER', 'the leader changed while it trained a dictionary; try again');
  }

  private untilOpen(number = 0): Promise<void> {
    return this.until(() => this.deps.dictionaries().next > number);
  }

  private async until(holds: () => boolean): Promise<void> {
    const { scheduler, isLeader } = this.deps;
    const deadlineMs = scheduler.nowMs() + CHANGE_TIMEOUT_MS;
    while (!holds() && !this.stopped && isLeader() && scheduler.nowMs() < deadlineMs)
      await new Promise<void>((resolve) => scheduler.after(POLL_MS, resolve));
  }

  private get mayOpen(): boolean {
    return this.deps.isOn && this.deps.mayTrain() && this.deps.dictionaries().list.length < LIMITS.maxDictionaries;
  }

  private check(): void {
    this.adaptSchedule();
    if (!this.deps.isLeader()) return this.maybeRequestTrial();
    this.maybeWarn();
    if (this.trial !== undefined || this.tryRetire()) return;
    const { open } = this.deps.dictionaries();
    if (!this.deps.isOn && open !== 0) this.deps.propose({ type: 'close-dictionary', number: open });
    if (this.isTrialDue()) detach(this.startTrial([]), rethrow);
  }

  /** Starts over after a retirement, and rests after a dictionary that this node has been sampled for. */
  private adaptSchedule(): void {
    const { scheduler, timings } = this.deps;
    const { open, flushCount } = this.deps.dictionaries();
    if (flushCount !== this.seen.flushCount) {
      this.nextTrialMs = this.nextIfChangedMs = this.nextRequestMs = -Infinity;
      this.warnAtMs = Math.min(this.warnAtMs, scheduler.nowMs() + SLOW_RETIREMENT_MS);
      this.backoff.reset();
    } else if (open > this.seen.open && this.nextTrialMs > -Infinity) {
      this.nextTrialMs = scheduler.nowMs() + timings.renewMs;
      this.backoff.reset();
    }
    this.seen = { open, flushCount };
  }

  private isTrialDue(): boolean {
    const nowMs = this.deps.scheduler.nowMs();
    if (nowMs < Math.min(this.nextTrialMs, this.nextIfChangedMs) || !this.mayOpen) return false;
    if (this.isTrialRequested) return true;
    const { storedBytes, opened, inUse } = this.measure();
    if (storedBytes < this.deps.timings.minStoredBytes) return false;
    // The first segments of a store are small, so their number alone would hide its growth.
    const hasGrown = storedBytes - this.storedBefore >= CHANGED_FRACTION * this.storedBefore;
    return nowMs >= this.nextTrialMs || hasGrown || opened - this.openedBefore >= CHANGED_FRACTION * inUse;
  }

  private measure(): { readonly storedBytes: number; readonly opened: number; readonly inUse: number } {
    const sumOf = (what: 'liveBytes' | 'opened' | 'count'): number =>
      this.deps.stores().reduce((sum, { partition }) => sum + partition.table[what], 0);
    return { storedBytes: sumOf('liveBytes'), opened: sumOf('opened'), inUse: sumOf('count') };
  }

  /** The request is repeated until some leader has sampled this node. */
  private maybeRequestTrial(): void {
    const { scheduler, timings, logger } = this.deps;
    this.isTrialRequested = false;
    if (this.peers === undefined || scheduler.nowMs() < this.nextRequestMs || !this.isTrialDue()) return;
    this.nextRequestMs = scheduler.nowMs() + timings.changedMs;
    detach(this.peers.requestTrial(), (error: unknown) =>
      logger.info(errorFields(error), 'the leader could not be asked to train a dictionary'),
    );
  }

  private maybeWarn(): void {
    const { scheduler, timings, logger } = this.deps;
    const dictionaries = retiredDictionaryCount(this.deps.dictionaries());
    if (dictionaries === 0) this.warnAtMs = Infinity;
    if (scheduler.nowMs() < this.warnAtMs) return;
    this.warnAtMs = scheduler.nowMs() + timings.renewMs;
    logger.warn(
      { dictionaries },
      'the removal of compression dictionaries after a flush is pending: it needs all nodes, and free memory to rewrite the remaining values',
    );
  }

  /** Proposes to retire the dictionaries if the data has been flushed. */
  private tryRetire(): boolean {
    const number = this.deps.flushCount();
    if (number <= this.deps.dictionaries().flushCount) return false;
    this.deps.propose({ type: 'retire-dictionaries', number });
    return true;
  }

  /** Samples all primaries in proportion to their data. One that fails asks for another trial later. */
  private async sampleCluster(): Promise<readonly SampledValue[]> {
    const { timings, logger } = this.deps;
    const onError = (error: unknown): undefined =>
      void logger.info(errorFields(error), 'training a dictionary without the values of a node');
    const local = (maxBytes: number): Promise<NodeSample> => Promise.resolve(this.sample(maxBytes));
    const samplers = [local, ...(this.peers?.samplers() ?? [])];
    const sizes = await Promise.all(samplers.map((sample) => sample(0).catch(onError)));
    const totalBytes = sizes.reduce((sum, size) => sum + (size?.storedBytes ?? 0), 1);
    const samples = samplers.flatMap((sample, i) => {
      const size = sizes[i];
      if (size === undefined) return [];
      const share = Math.max(size.storedBytes / totalBytes, MIN_SHARE / samplers.length);
      return [sample(Math.ceil(share * timings.sampleBytes)).catch(onError)];
    });
    const values = (await Promise.all(samples)).flatMap((sample) => sample?.values ?? []);
    return values.filter(({ key }) => !this.deps.isExcluded(key));
  }

  private startTrial(input: readonly SampledValue[]): Promise<number | undefined> {
    return (this.trial = this.runTrial(input).finally(() => (this.trial = undefined)));
  }

  /** Resolves with the number of the dictionary that it has proposed, if any. */
  private async runTrial(input: readonly SampledValue[]): Promise<number | undefined> {
    const { logger, scheduler, timings } = this.deps;
    const { list, open, flushCount } = this.deps.dictionaries();
    const present = list.find(({ number, isZstandard }) => number === open && isZstandard)?.bytes;
    if (scheduler.nowMs() >= (this.fruitless?.untilMs ?? Infinity)) this.fruitless = undefined;
    try {
      const samples = withOwners([...input, ...(await this.sampleCluster())]);
      this.isTrialRequested = false;
      if (samples.length === 0) return undefined;
      const job = { samples, present, maxBytes: LIMITS.maxDictionaryBytes, fruitlessShare: this.fruitless?.share };
      const trial = await this.deps.tryDictionary(job);
      const { dictionary, share, presentShare } = trial;
      const now = this.deps.dictionaries();
      if (this.stopped || now.open !== open || !this.deps.isLeader()) return undefined;
      // The samples may have been flushed meanwhile.
      if (this.deps.flushCount() !== flushCount) return undefined;
      const isBetter = isWorthAdopting(trial);
      const logFields = { values: samples.length, keptPercent: Math.round(share * 100) };
      logger.info(
        { ...logFields, bytes: dictionary.length },
        isBetter ? 'trained a new compression dictionary' : 'keeping the current compression dictionary',
      );
      // A trial that has skipped training returns equal shares.
      if (!isBetter && share !== presentShare)
        this.fruitless = { share: presentShare, untilMs: scheduler.nowMs() + timings.renewMs };
      if (!isBetter) return undefined;
      this.fruitless = undefined;
      this.deps.propose({ type: 'open-dictionary', number: now.next, bytes: dictionary, isZstandard: true });
      return now.next;
    } catch (error) {
      // Values stay uncompressed until the next attempt.
      logger.warn(errorFields(error), 'training a compression dictionary failed');
      return undefined;
    }
  }
}
