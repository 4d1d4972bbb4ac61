/** All that compresses values at a node: the dictionaries of the cluster, what packs with them, and who makes new ones. In both modes. */
import { assert } from '../../base/assert.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import {
  closedDictionaries,
  type Dictionaries,
  type DictionaryCommand,
  NO_DICTIONARIES,
} from '../../cluster/dictionaries/dictionaries.js';
import { encodeDictionaryCommand } from '../../cluster/dictionaries/dictionary-codec.js';
import type { ClusterView } from '../../cluster/view.js';
import type { Trial, TrialJob } from '../../compression/dictionary-trial.js';
import { ValuePacker } from '../../compression/value-packer.js';
import type { LoggedWrite } from '../../store/log/logged-writes.js';
import { repacked, Repacking } from '../../store/segments/repacking.js';
import type { SegmentStore } from '../../store/segments/segment-store.js';
import type { ControlRequests } from '../control/control-options.js';
import type { Scheduler } from '../runtime/scheduler.js';
import { DICTIONARY_TIMINGS, DictionaryMaker, type DictionaryTimings } from './dictionary-maker.js';
import { type CompressionRules, NO_COMPRESSION, PackedWrites } from './packed-writes.js';

/** Before it nodes may not know dictionaries. */
const COMPRESSION_CLUSTER_VERSION = 2;
/** Of a proposal of which nobody waits to hear. */
const NO_TICKET = 0;

/** What a node is started with. */
export interface CompressionOptions {
  readonly rules: CompressionRules;
  /** From 0 to below 1. */
  random(): number;
  /** On another thread. */
  tryDictionary(job: TrialJob): Promise<Trial>;
  readonly timings?: DictionaryTimings;
  /** Records that packing anew looks at in one go. */
  readonly looksAtOnce?: number;
}

export interface CompressionDeps {
  /** Undefined: values are read, and stay as they are. */
  readonly options: CompressionOptions | undefined;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** What fits a record; the largest value that is not stored in fragments. */
  readonly mostBytes?: number;
  readonly view: () => ClusterView | undefined;
  /** That this node may read. */
  readonly stores: () => readonly SegmentStore[];
  readonly submit: (requests: ControlRequests, onTaken: () => void) => void;
}

export class Compression {
  readonly packer = new ValuePacker();
  readonly writes: PackedWrites;
  private readonly keeper = new DictionaryKeeper(this.packer);
  private readonly maker: DictionaryMaker | undefined;
  /** In raft mode. */
  readonly repacking: LoggedRepacking;
  private readonly looksAtOnce: number | undefined;

  constructor({ options, scheduler, logger, metrics, mostBytes, view, stores, submit }: CompressionDeps) {
    const { packer, keeper } = this;
    const rules = options?.rules ?? NO_COMPRESSION;
    this.looksAtOnce = options?.looksAtOnce;
    this.writes = new PackedWrites({ packer, rules, mostBytes: mostBytes ?? LIMITS.maxPackedBytes, metrics });
    const propose = (command: DictionaryCommand): void => {
      const proposals = [{ ticket: NO_TICKET, data: encodeDictionaryCommand(command) }];
      submit({ proposals, reads: [], applied: 0 }, () => undefined);
    };
    this.repacking = new LoggedRepacking({
      newRepacking: () => this.newRepacking(),
      writes: this.writes,
      store: () => {
        const [store] = stores();
        assert(store !== undefined, 'in raft mode every node has a store');
        return store;
      },
      dictionaries: () => keeper.current,
      propose,
    });
    if (options === undefined) return;
    this.maker = new DictionaryMaker({
      isOn: rules.isOn,
      timings: options.timings ?? DICTIONARY_TIMINGS,
      scheduler,
      logger,
      stores,
      random: () => options.random(),
      tryDictionary: (job) => options.tryDictionary(job),
      leads: () => {
        const now = view();
        return now !== undefined && now.leader === now.raftId && now.clusterVersion >= COMPRESSION_CLUSTER_VERSION;
      },
      dictionaries: () => keeper.current,
      propose,
    });
  }

  /** For a store that this node leads from now on. */
  newRepacking(): Repacking {
    return new Repacking(this.packer, this.looksAtOnce);
  }

  start(): void {
    this.maker?.start();
  }

  stop(): void {
    this.maker?.stop();
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.keeper.onDictionaries(index, dictionaries);
  }

  /** Everything up to `index` has been applied here. */
  onApplied(index: number): void {
    this.keeper.onApplied(index);
  }
}

interface LoggedRepackingDeps {
  newRepacking(): Repacking;
  readonly writes: Pick<PackedWrites, 'pack'>;
  /** What this node has applied. */
  store(): SegmentStore;
  dictionaries(): Dictionaries;
  propose(command: DictionaryCommand): void;
}

/**
 * Repacking (store/segments/repacking.ts) in raft mode: replicas hold equal bytes, so the leader proposes how values are stored anew, a few at a time, and when
 * nothing needs an earlier dictionary any more, that it goes.
 */
export class LoggedRepacking {
  private readonly deps: LoggedRepackingDeps;
  /** While this node leads; another leader may have changed anything before. */
  private repacking: Repacking | undefined;

  constructor(deps: LoggedRepackingDeps) {
    this.deps = deps;
  }

  onFollowing(): void {
    this.repacking = undefined;
  }

  /**
   * What is to be logged next, if anything. To be asked while this node leads, once the last that it gave has been applied. Nothing but an empty list
   * comes after a dictionary was asked to go: once that is applied, so is this, and a log that lags behind is not asked again and again.
   */
  next(): readonly LoggedWrite[] | undefined {
    const { writes: packed } = this.deps;
    this.repacking ??= this.deps.newRepacking();
    if (!this.repacking.isDue) return this.dropUnneeded(this.repacking.clearedBelow) ? [] : undefined;
    const store = this.deps.store();
    const writes: LoggedWrite[] = [];
    this.repacking.step(store, (key) => {
      const value = repacked(store, key, (plain) => packed.pack(key, plain));
      if (value !== undefined) writes.push({ type: 'repack', key, ...value });
    });
    return writes.length === 0 ? undefined : writes;
  }

  private dropUnneeded(clearedBelow: number): boolean {
    const number = closedDictionaries(this.deps.dictionaries()).find((closed) => closed < clearedBelow);
    if (number === undefined) return false;
    this.deps.propose({ type: 'drop-dictionary', number });
    return true;
  }
}

/**
 * Brings the dictionaries of the cluster to the packer of this node. One that is gone is still known here until everything is applied that stood in the
 * log before: it may be packed with it (I22).
 */
class DictionaryKeeper {
  private readonly packer: ValuePacker;
  private latest: Dictionaries = NO_DICTIONARIES;
  /** From when on `latest` holds. */
  private index = 0;
  private isTidy = true;

  constructor(packer: ValuePacker) {
    this.packer = packer;
  }

  get current(): Dictionaries {
    return this.latest;
  }

  onDictionaries(index: number, dictionaries: Dictionaries): void {
    this.latest = dictionaries;
    this.index = index;
    this.isTidy = false;
    this.packer.take(dictionaries.list, dictionaries.open);
  }

  /** Everything up to `index` has been applied here. */
  onApplied(index: number): void {
    if (this.isTidy || index < this.index) return;
    this.isTidy = true;
    this.packer.keepOnly(new Set(this.latest.list.map(({ number }) => number)));
  }
}
