/**
 * Wires up value compression on a node, in both modes: the cluster's dictionaries, the packer that uses them, and the
 * maker of new dictionaries.
 */
import { assert } from '../../base/assert.js';
import { featuresOf } from '../../base/features.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import {
  closedDictionaries,
  type Dictionaries,
  type DictionaryCommand,
  droppedDictionaryCount,
  NO_DICTIONARIES,
} from '../../core/cluster/dictionaries/dictionaries.js';
import { encodeDictionaryCommand } from '../../core/cluster/dictionaries/dictionary-codec.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Trial, TrialJob } from '../../core/compression/dictionary-trial.js';
import { ValueCompressor } from '../../core/compression/value-compressor.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { recompressed, Recompression } from '../../core/store/segments/recompression.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import type { ControlRequests } from '../control/control-options.js';
import { type CompressionRules, NO_COMPRESSION, CompressedWrites } from './compressed-writes.js';
import { DICTIONARY_TIMINGS, DictionaryTrainer, type DictionaryTimings } from './dictionary-trainer.js';

/** The ticket of a proposal whose outcome no caller waits for. */
const NO_TICKET = 0;

/** The compression options that a node is started with. */
export interface CompressionOptions {
  readonly rules: CompressionRules;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** Runs a dictionary trial on another thread. */
  tryDictionary(job: TrialJob): Promise<Trial>;
  readonly timings?: DictionaryTimings;
  /** The number of records that recompression examines per step. */
  readonly visitsPerStep?: number;
}

export interface CompressionDeps {
  /** If undefined, values can be read but are never compressed or recompressed. */
  readonly options: CompressionOptions | undefined;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The largest value that fits in one record, and so is not stored in fragments. */
  readonly maxBytes?: number;
  readonly view: () => ClusterView | undefined;
  /** Returns the stores that this node may read. */
  readonly stores: () => readonly SegmentStore[];
  readonly submit: (requests: ControlRequests, onHandled: () => void) => void;
}

export class Compression {
  readonly packer = new ValueCompressor();
  readonly writes: CompressedWrites;
  private readonly registry = new DictionaryRegistry(this.packer);
  private readonly trainer: DictionaryTrainer | undefined;
  /** Drives recompression in raft mode. */
  readonly repacking: LoggedRecompression;
  private readonly visitsPerStep: number | undefined;

  constructor({ options, scheduler, logger, metrics, maxBytes, view, stores, submit }: CompressionDeps) {
    const { packer, registry } = this;
    const rules = options?.rules ?? NO_COMPRESSION;
    this.visitsPerStep = options?.visitsPerStep;
    this.writes = new CompressedWrites({ packer, rules, maxBytes: maxBytes ?? LIMITS.maxPackedBytes, metrics });
    const propose = (command: DictionaryCommand): void => {
      const proposals = [{ ticket: NO_TICKET, data: encodeDictionaryCommand(command) }];
      submit({ proposals, reads: [], applied: 0 }, () => undefined);
    };
    this.repacking = new LoggedRecompression({
      newRecompression: () => this.newRecompression(),
      writes: this.writes,
      store: () => {
        const [store] = stores();
        assert(store !== undefined, 'in raft mode every node has a store');
        return store;
      },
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
      isLeader: () => {
        const now = view();
        return now !== undefined && now.leader === now.raftId && featuresOf(now.clusterVersion).compression;
      },
      dictionaries: () => registry.current,
      propose,
    });
  }

  /** Creates the recompression state for a store of which this node has just become primary or leader. */
  newRecompression(): Recompression {
    return new Recompression(this.packer, this.visitsPerStep);
  }

  get droppedDictionaries(): number {
    return droppedDictionaryCount(this.registry.current);
  }

  start(): void {
    this.trainer?.start();
  }

  stop(): void {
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

interface LoggedRecompressionDeps {
  newRecompression(): Recompression;
  readonly writes: Pick<CompressedWrites, 'pack'>;
  /** Returns the store with the state that this node has applied. */
  store(): SegmentStore;
  dictionaries(): Dictionaries;
  propose(command: DictionaryCommand): void;
}

/**
 * Recompression (store/segments/recompression.ts) in raft mode. Replicas hold identical bytes, so the leader proposes the
 * re-encoded values through the log, a few at a time. It proposes to drop an earlier dictionary once no value needs it.
 */
export class LoggedRecompression {
  private readonly deps: LoggedRecompressionDeps;
  /** Set only while this node is the leader, because another leader may have changed anything before. */
  private repacking: Recompression | undefined;

  constructor(deps: LoggedRecompressionDeps) {
    this.deps = deps;
  }

  onBecameFollower(): void {
    this.repacking = undefined;
  }

  /**
   * Returns the next writes to log, if any. Call it while this node is leader, after the previous result has been
   * applied. After proposing to drop a dictionary it returns an empty list: once that list is applied, so is the drop,
   * which avoids repeating the proposal while the log lags.
   */
  next(): readonly LoggedWrite[] | undefined {
    const { writes: packed } = this.deps;
    this.repacking ??= this.deps.newRecompression();
    if (!this.repacking.isDue) return this.dropUnneeded(this.repacking.clearedBelow) ? [] : undefined;
    const store = this.deps.store();
    const writes: LoggedWrite[] = [];
    this.repacking.step(store, (key) => {
      const value = recompressed(store, key, (plain) => packed.pack(key, plain));
      if (value !== undefined) writes.push({ type: 'repack', key, ...value });
    });
    return writes.length === 0 ? undefined : writes;
  }

  /** Returns the writes that compress values which were stored uncompressed. */
  writesFor(keys: readonly Uint8Array[]): readonly LoggedWrite[] {
    const store = this.deps.store();
    return keys.flatMap((key): LoggedWrite | [] => {
      const value = recompressed(store, key, (plain) => this.deps.writes.pack(key, plain));
      return value === undefined ? [] : { type: 'repack', key, ...value };
    });
  }

  private dropUnneeded(clearedBelow: number): boolean {
    const number = closedDictionaries(this.deps.dictionaries()).find((closed) => closed < clearedBelow);
    if (number === undefined) return false;
    this.deps.propose({ type: 'drop-dictionary', number });
    return true;
  }
}

/**
 * Passes the cluster's dictionaries to this node's packer. A dropped dictionary is kept until all earlier log entries
 * are applied, because they may be compressed with it (I22).
 */
class DictionaryRegistry {
  private readonly packer: ValueCompressor;
  private latest: Dictionaries = NO_DICTIONARIES;
  /** The log index from which `latest` is in effect. */
  private index = 0;
  private isPruned = true;

  constructor(packer: ValueCompressor) {
    this.packer = packer;
  }

  get current(): Dictionaries {
    return this.latest;
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.latest = dictionaries;
    this.index = index;
    this.isPruned = false;
    this.packer.take(dictionaries.list, dictionaries.open);
  }

  /** Called when all entries up to `index` have been applied on this node. */
  onApplied(index: number): void {
    if (this.isPruned || index < this.index) return;
    this.isPruned = true;
    this.packer.retainOnly(new Set(this.latest.list.map(({ number }) => number)));
  }
}
