/**
 * Wires up value compression on a node, in both modes: the cluster's dictionaries, the compressor that uses them, and the
 * maker of new dictionaries.
 */
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import {
  type Dictionaries,
  type DictionaryCommand,
  droppedDictionaryCount,
  FLUSH_COUNT,
  NO_DICTIONARIES,
  retiredDictionaryCount,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { encodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Trial, TrialJob } from '../../core/compression/dictionary-trial.js';
import { ValueCompressor } from '../../core/compression/value-compressor.js';
import type { Zstandard } from '../../core/compression/zstandard.js';
import { Recompression } from '../../core/store/compression/recompression.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import type { ControlRequests } from '../control/control-options.js';
import { type CompressionRules, NO_COMPRESSION, CompressedWrites } from './compressed-writes.js';
import { CompressionStats } from './compression-stats.js';
import { DICTIONARY_TIMINGS, DictionaryTrainer, type DictionaryTimings } from './dictionary-trainer.js';
import { LoggedRecompression } from './logged-recompression.js';

/** The ticket of a proposal whose outcome no caller waits for. */
const NO_TICKET = 0;

/** The compression options that a node is started with. */
export interface CompressionOptions {
  readonly rules: CompressionRules;
  readonly zstandard: Zstandard;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** Runs a dictionary trial on another thread. */
  tryDictionary(job: TrialJob): Promise<Trial>;
  readonly timings?: DictionaryTimings;
  /** The number of records that recompression examines per step. */
  readonly visitsPerStep?: number;
}

export interface CompressionDeps {
  /** If undefined, the cluster must never have a Zstandard dictionary. */
  readonly options: CompressionOptions | undefined;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The largest value that fits in one record, and so is not stored in fragments. */
  readonly maxBytes?: number;
  /** Returns whether a group waits for a node, whose files may already use the next dictionary number (I77 b). */
  readonly awaitsCopies?: () => boolean;
  readonly view: () => ClusterView | undefined;
  /** Returns the stores that this node may read. */
  readonly stores: () => readonly SegmentStore[];
  readonly submit: (requests: ControlRequests, onHandled: () => void) => void;
}

export class Compression {
  readonly compressor: ValueCompressor;
  readonly writes: CompressedWrites;
  readonly stats: CompressionStats;
  private readonly registry: DictionaryRegistry;
  readonly trainer: DictionaryTrainer | undefined;
  /** Drives recompression in raft mode. */
  readonly recompression: LoggedRecompression;
  private readonly visitsPerStep: number | undefined;

  constructor({ options, scheduler, logger, metrics, maxBytes, awaitsCopies, view, stores, submit }: CompressionDeps) {
    const compressor = (this.compressor = new ValueCompressor(options?.zstandard));
    const registry = (this.registry = new DictionaryRegistry(compressor));
    const rules = options?.rules ?? NO_COMPRESSION;
    this.visitsPerStep = options?.visitsPerStep;
    this.writes = new CompressedWrites({
      compressor,
      rules,
      maxBytes: maxBytes ?? LIMITS.maxCompressedBytes,
      metrics,
    });
    metrics.gauge('compressionDictionaries', {}, () => compressor.known.length);
    const { exceptPrefixes } = rules;
    this.stats = new CompressionStats({ exceptPrefixes, compressor, metrics, logger, scheduler, stores });
    metrics.gauge('retiredDictionaries', {}, () => retiredDictionaryCount(registry.current));
    const propose = (command: DictionaryCommand): void => {
      const proposals = [{ ticket: NO_TICKET, data: encodeDictionaryCommand(command) }];
      submit({ proposals, reads: [], applied: 0 }, () => undefined);
    };
    this.recompression = new LoggedRecompression({
      scheduler,
      newRecompression: () => this.newRecompression(false),
      store: () => stores()[0],
      dictionaries: () => registry.current,
      propose,
    });
    if (options === undefined) return;
    this.trainer = new DictionaryTrainer({
      get isOn() {
        return rules.isOn;
      },
      timings: options.timings ?? DICTIONARY_TIMINGS,
      scheduler,
      logger,
      stores,
      random: () => options.random(),
      tryDictionary: (job) => options.tryDictionary(job),
      isExcluded: (key) => this.writes.isExcluded(key),
      isLeader: () => {
        const now = view();
        return now !== undefined && now.leader === now.raftId;
      },
      mayTrain: () => awaitsCopies?.() !== true,
      flushCount: () => Number(view()?.registry?.entries.find(([name]) => name === FLUSH_COUNT)?.[1] ?? 0),
      dictionaries: () => registry.current,
      propose,
    });
  }

  /**
   * Creates the recompression state for a store of which this node has just become primary or leader.
   * @param isImmediate See `RecordCompression`.
   */
  newRecompression(isImmediate: boolean): Recompression {
    const { compressor, writes, registry } = this;
    return new Recompression({
      compressor,
      isImmediate,
      blocks: writes,
      isWantedFor: (key) => writes.isWantedFor(key),
      compress: (value) => writes.compress(value),
      // Without a dictionary to move them to, records stay compressed, unless they use a retired one.
      obsoleteBelow: () => compressor.number || registry.current.retiredBelow,
      retiredBelow: () => registry.current.retiredBelow,
      maxVisits: this.visitsPerStep,
    });
  }

  /** The dictionaries in the Raft log. */
  get logged(): Dictionaries['list'] {
    return this.registry.current.list;
  }

  get droppedDictionaries(): number {
    return droppedDictionaryCount(this.registry.current);
  }

  start(): void {
    this.trainer?.start();
  }

  stop(): void {
    this.recompression.stop();
    this.trainer?.stop();
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.registry.onDictionaries(index, dictionaries);
  }

  /** Reports that this node has applied the log up to `index`. */
  onApplied(index: number): void {
    this.registry.onApplied(index);
  }
}

/**
 * Passes the cluster's dictionaries to this node's compressor. A dropped dictionary is kept until all earlier log entries
 * are applied, because they may be compressed with it (I22).
 */
class DictionaryRegistry {
  private readonly compressor: ValueCompressor;
  private latest: Dictionaries = NO_DICTIONARIES;
  /** The log index from which `latest` is in effect. */
  private index = 0;
  private isPruned = true;

  constructor(compressor: ValueCompressor) {
    this.compressor = compressor;
  }

  get current(): Dictionaries {
    return this.latest;
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.latest = dictionaries;
    this.index = index;
    this.isPruned = false;
    this.compressor.take(dictionaries.list, dictionaries.open);
  }

  /** Called when all entries up to `index` have been applied on this node. */
  onApplied(index: number): void {
    if (this.isPruned || index < this.index) return;
    this.isPruned = true;
    this.compressor.retainOnly(new Set(this.latest.list.map(({ number }) => number)));
  }
}
