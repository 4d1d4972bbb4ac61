/**
 * This module is the state machine of raft mode on a segment store. Requests are executed (kv-decisions.ts) in log
 * order. Memory placement, cleaning, expiry and eviction follow from that order, so replicas hold byte-identical
 * stores.
 *
 * The log time is the segment store's clock. A value that has expired by that clock does not exist, whether or not it
 * has been removed. `count` and `flush` still count it until it is removed, which for a few thousand values happens
 * within the call that advances the time.
 *
 * The memory pool outlives the segment stores. A flush, the founding of the cluster and a restore each replace the
 * store, and the old one releases whatever no snapshot holds.
 */
import { LIMITS } from '../../base/limits.js';
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { Fnv32 } from '../../base/fnv.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { ValueCompressor } from '../compression/value-compressor.js';
import { CompletionTable } from './completions/completion-table.js';
import { applyRewrite } from './compression/rewrite.js';
import { ALL_DATABASES } from '../../protocol/databases.js';
import { TagWalk } from './index/database-tags.js';
import { FIRST_TAG } from './index/hash-index.js';
import { type HashSeed, seedOfCluster, SipKeyHash } from './index/key-hash.js';
import { KvDecisions } from './kv-decisions.js';
import type { ExpiryPause } from './log/expiry-pause.js';
import { LoggedCompression } from './log/logged-compression.js';
import { type LoggedWrite, UPLOAD_GONE } from './log/logged-writes.js';
import { ReadMarks } from './log/read-marks.js';
import { Uploads } from './log/uploads.js';
import { tracksReads } from './reclaim/eviction-policy.js';
import { FORMAT_RULES, formatLevelOf, formatRulesOf } from './formats.js';
import { type MemoryRules, protectionRule, sameRules } from './reclaim/memory-limiter.js';
import { MAX_LIFETIMES } from './reclaim/protection.js';
import { resetAges } from '../old-formats/eviction-orders.js';
import { ownKeysOf } from './reclaim/own-keys.js';
import { type RemovedKeys, removeKeys } from './remove-keys.js';
import type { ReadReply, WriteReply } from '../../protocol/replies.js';
import type { ReadRequest, WriteRequest } from '../../protocol/requests.js';
import type { SegmentLayout } from './segments/layout.js';
import { SegmentStore } from './segments/segment-store.js';
import { SlabPool } from './segments/slab-pool.js';
import { accountOf } from './segments/store-account.js';
import { type KvState, SegmentKvRestore, SegmentKvSnapshot } from './snapshot/segment-kv-snapshot.js';
import { cutSnapshot } from './snapshot/snapshot.js';
import { hashOfStore } from './snapshot/state-hash.js';
import { LoggedBatches } from './staged/logged-batches.js';
import type { KvStore, StoreRestore, StoreSnapshot, StoreStats } from './store.js';
import type { KeyEventBuffer } from './watch/key-event-buffer.js';

/**
 * The store's options. The layout and key length are configurable for tests; a cluster uses the standard ones on every
 * node.
 */
export interface SegmentKvStoreOptions {
  readonly layout?: SegmentLayout;
  readonly maxKeyBytes?: number;
  /** The compressor, which knows the dictionaries. */
  readonly compressor?: ValueCompressor;
  readonly keyEvents?: KeyEventBuffer;
  readonly pool?: SlabPool;
}

const UNFOUNDED: HashSeed = { low: 0, high: 0 };

export class SegmentKvStore implements KvStore {
  readonly batches = new LoggedBatches();
  completions = new CompletionTable();
  private readonly options: SegmentKvStoreOptions;
  private readonly pool: SlabPool;
  private seed = UNFOUNDED;
  private founded = false;
  private segments: SegmentStore;
  /**
   * The number of writes that took effect, excluding pure expiry changes. Every version is drawn from it, so none
   * repeats.
   */
  private lastVersion = 0;
  private readonly decisions = new KvDecisions({
    segments: () => this.segments,
    nextVersion: () => this.lastVersion + 1,
    onWritten: (version) => (this.lastVersion = version),
    onHit: () => this.markAsRead(),
    logsRequests: true,
  });
  private readonly uploads = new Uploads();
  private readonly compression: LoggedCompression;
  private readonly readMarks = new ReadMarks();

  constructor(options: SegmentKvStoreOptions = {}) {
    this.options = options;
    this.pool = options.pool ?? new SlabPool();
    this.compression = new LoggedCompression(options.compressor);
    this.segments = this.newStore(UNFOUNDED);
  }

  get timeMs(): number {
    return this.segments.clockMs;
  }

  get clockOffsetMs(): number {
    return this.segments.clockOffsetMs;
  }

  set clockOffsetMs(offsetMs: number) {
    this.segments.clockOffsetMs = offsetMs;
  }

  get expiryPause(): ExpiryPause | undefined {
    return this.segments.expiryPause;
  }

  set expiryPause(pause: ExpiryPause | undefined) {
    this.segments.expiryPause = pause;
  }

  get pausesMaintenance(): boolean {
    return this.segments.maintenance.isPaused;
  }

  set pausesMaintenance(isPaused: boolean) {
    this.segments.maintenance.isPaused = isPaused;
  }

  get isMaintaining(): boolean {
    return this.segments.maintenance.isRunning;
  }

  get lastKey(): Uint8Array {
    return this.segments.partition.lastKey;
  }

  /** The underlying segment store, for inspection. */
  get segmentStore(): SegmentStore {
    return this.segments;
  }

  get maintenanceDueMs(): number {
    return this.segments.mustEvict ? this.timeMs : this.segments.expirer.dueMs;
  }

  isMaintenanceDueAt(timeMs: number): boolean {
    return (
      this.segments.mustEvict ||
      this.segments.expirer.isDueAt(this.expiryPause === undefined ? timeMs : this.segments.clockAt(timeMs))
    );
  }

  get memoryRules(): MemoryRules {
    const { limiter, partition } = this.segments;
    const { maxBytes, policy, keepsLarge, evictsCollections } = limiter;
    return {
      maxBytes,
      policy,
      ...(keepsLarge && { keepsLarge }),
      ...(evictsCollections && { evictsCollections }),
      ...formatRulesOf(formatLevelOf(limiter.formats)),
      ...protectionRule(partition.table.protection.lifetimes),
    };
  }

  get wantedLifetimes(): number {
    return this.segments.partition.table.protection.wantedLifetimes;
  }

  setMemoryRules(rules: MemoryRules): void {
    if (!sameRules(rules, this.memoryRules)) this.segments.setLimit(rules.maxBytes, rules.policy, rules.keepsLarge);
    const { limiter, evictor, partition, placement } = this.segments;
    if (rules.followsUse === true && !limiter.formats.followsUse) resetAges(partition.table, placement.headOf('move'));
    for (const rule of FORMAT_RULES) limiter.formats[rule] ||= rules[rule] === true;
    limiter.evictsCollections = rules.evictsCollections === true;
    if (rules.adaptsProtection === true) partition.table.protection.adopt(rules.protectedLifetimes ?? MAX_LIFETIMES);
    evictor.adoptRules();
  }

  applyReadMarks(marks: readonly number[]): void {
    this.readMarks.apply(marks, this.segments.values.use);
  }

  get readMarkCount(): number {
    return this.readMarks.count;
  }

  takeReadMarks(): readonly number[] {
    return this.readMarks.take();
  }

  advanceTime(timeMs: number): void {
    this.protecting(undefined, () => this.segments.tick(timeMs, THRESHOLDS.advanceTimeBytes));
  }

  onFounded(clusterId: string, versionOrigin = 0): void {
    if (this.founded) return;
    assert(this.lastVersion === 0, 'a cluster is founded before anything is written');
    this.founded = true;
    this.lastVersion = versionOrigin;
    this.seed = seedOfCluster(clusterId);
    this.startEmpty();
  }

  apply(write: WriteRequest): WriteReply;
  apply(write: LoggedWrite): WriteReply | undefined;
  apply(write: LoggedWrite): WriteReply | undefined {
    switch (write.type) {
      case 'flush':
        return this.batches.refusalOf(write) ?? this.flush(write);
      case 'stage':
      case 'resolve':
      case 'step':
        return this.protecting(undefined, () => this.batches.apply(this.decisions, write));
      case 'piece': {
        const piece = this.compression.pieceAsDecided(write);
        return piece.type === 'rejected'
          ? piece
          : this.protecting(undefined, () => this.uploads.add(this.segments, piece));
      }
      case 'finish': {
        const refusal = this.batches.refusalOf(write.write);
        if (refusal !== undefined) this.uploads.drop(this.segments, write.upload);
        return refusal ?? this.protecting(write.write, () => this.uploads.finish(this.segments, this.decisions, write));
      }
      case 'execute': {
        const uploaded = this.uploads.takeWrite(this.segments, write.upload);
        return uploaded === undefined ? UPLOAD_GONE : this.apply(uploaded);
      }
      case 'drop':
        this.uploads.drop(this.segments, write.upload);
        return undefined;
      case 'repack':
        if (this.compression.accepts(write)) this.repack(write);
        return undefined;
      case 'rewrite':
        // A staged batch has reserved memory for the present form of its keys, and for the compressed form of its writes.
        if (
          this.batches.isLocked(
            write.key,
            ({ state }) => state === 'committed' && this.segments.limiter.formats.protectsKeys,
          )
        )
          this.segments.values.compression?.onRefused();
        else if (this.compression.acceptsRewrite(write)) applyRewrite(this.segments, write);
        return undefined;
      case 'set':
      case 'transaction': {
        const decided = this.batches.refusalOf(write) ?? this.compression.asDecided(write);
        return decided.type === 'rejected' ? decided : this.protecting(decided, () => this.decisions.write(decided));
      }
      default:
        return this.batches.refusalOf(write) ?? this.protecting(write, () => this.decisions.write(write));
    }
  }

  /** Runs `work` without evicting the keys of the write or of a staged batch (I80 a). */
  private protecting<Result>(write: WriteRequest | undefined, work: () => Result): Result {
    const { limiter, evictor, allocator } = this.segments;
    if (!limiter.formats.protectsKeys || !limiter.isLimited) return work();
    let own: ReadonlyMap<string, Uint8Array> | undefined;
    const ownKeys = (): typeof own => write && (own ??= ownKeysOf(write));
    evictor.isKeyProtected = (key) => ownKeys()?.has(toLatin1(key)) === true || this.batches.isNamed(key);
    allocator.ownKeys = () => ownKeys()?.values() ?? [];
    try {
      return work();
    } finally {
      evictor.isKeyProtected = allocator.ownKeys = undefined;
    }
  }

  private repack({ key, version, value, isCompressed }: Extract<LoggedWrite, { readonly type: 'repack' }>): void {
    const store = this.segments;
    if (store.lookUp(key, store.clockMs) !== 'hit' || store.entry.version !== version) return;
    // If there is no space, the value stays as it is.
    this.decisions.attempt(() =>
      store.set(
        key,
        value,
        version,
        store.clockMs,
        store.entry.expiresAtMs,
        undefined,
        isCompressed,
        store.entry.document,
      ),
    );
  }

  /** Flushes in one step, unless other databases have keys that must stay. */
  private flush({
    database = 0,
    fromTag = FIRST_TAG,
    listed,
  }: Extract<WriteRequest, { readonly type: 'flush' }>): WriteReply {
    const { keyCount, otherDbKeys } = this.segments.values;
    if (database !== ALL_DATABASES && (database > 0 || otherDbKeys.length > 0)) {
      const { removed, nextTag } =
        listed === undefined
          ? removeKeys(this.segments, fromTag, LIMITS.maxFlushStepKeys, database)
          : this.removeListed(database, listed.tags, listed.nextTag);
      return { type: 'flush', removed, ...(nextTag === undefined ? {} : { nextTag }) };
    }
    this.startEmpty();
    this.uploads.onEmptied();
    return { type: 'flush', removed: keyCount };
  }

  private removeListed(
    database: number,
    tags: readonly number[],
    nextTag: number | undefined,
  ): Pick<RemovedKeys, 'removed' | 'nextTag'> {
    const { partition, values } = this.segments;
    const { removed } = removeKeys(this.segments, FIRST_TAG, Infinity, database, new TagWalk(partition.index, tags));
    return { removed, nextTag: values.databaseTags.countOf(database) > 0 ? nextTag : undefined };
  }

  tagsOf(database: number): readonly number[] | undefined {
    return this.segments.values.databaseTags.of(database);
  }

  setDictionaries(open: number, known: ReadonlySet<number>): void {
    this.compression.setDictionaries(open, known);
  }

  dropUploads(keepsFragments = false): void {
    if (keepsFragments) this.uploads.restore([]);
    else this.uploads.dropAll(this.segments);
  }

  discard(): void {
    this.readMarks.take();
    this.compression.setDictionaries(0, new Set());
    const empty = { uploads: [], batches: new Map(), completions: new CompletionTable() };
    this.replace(
      { seed: UNFOUNDED, founded: false, lastVersion: 0, clockOffsetMs: 0, ...empty },
      this.newStore(UNFOUNDED),
    );
  }

  read(request: ReadRequest, nowMs: number): ReadReply {
    return this.decisions.read(request, nowMs);
  }

  stats(): StoreStats {
    const { keys, totalBytes, ...account } = accountOf(this.segments);
    const bytesFor = {
      live: account.liveBytes,
      dead: account.deadBytes,
      unused: account.unusedBytes,
      table: account.tableBytes,
      index: account.indexBytes,
      lingering: account.lingeringBytes,
      idle: account.idleBytes,
    };
    return { keys, bytes: totalBytes, bytesFor };
  }

  stateHash(): string {
    const { low, high } = this.seed;
    const own = new Fnv32()
      .number(this.lastVersion)
      .number(low)
      .number(high)
      .number(this.founded ? 1 : 0);
    if (this.clockOffsetMs > 0) own.number(this.clockOffsetMs);
    this.uploads.addTo(own);
    this.batches.addTo(own);
    return hashOfStore(this.segments) + own.hex();
  }

  snapshot(): StoreSnapshot {
    const { seed, founded, lastVersion, clockOffsetMs } = this;
    const uploads = this.uploads.list();
    return new SegmentKvSnapshot(
      { seed, founded, lastVersion, clockOffsetMs, uploads, batches: this.batches.all, completions: this.completions },
      cutSnapshot(this.segments),
    );
  }

  startRestore(): StoreRestore {
    return new SegmentKvRestore({
      newStore: (seed) => this.newStore(seed),
      replace: (state, store) => this.replace(state, store),
    });
  }

  private replace(state: KvState, store: SegmentStore): void {
    this.segments.dispose();
    this.segments = store;
    this.seed = state.seed;
    this.founded = state.founded;
    this.lastVersion = state.lastVersion;
    this.clockOffsetMs = state.clockOffsetMs;
    this.uploads.restore(state.uploads);
    this.batches.replace(state.batches);
    this.completions = state.completions;
    store.limiter.reservedBytes = this.batches.reservedBytes;
    this.options.keyEvents?.watch.misses.clear();
    this.options.keyEvents?.watch.onAllChanged();
  }

  private newStore(seed: HashSeed): SegmentStore {
    const store = new SegmentStore({ ...this.options, hash: new SipKeyHash(seed), pool: this.pool });
    // Raft mode loses no records.
    store.values.databaseTags.isCountExact = true;
    store.values.keyEvents = this.options.keyEvents;
    store.values.use.onReturned = (tag) => this.readMarks.add(tag, true);
    return store;
  }

  /** Replaces the store with an empty one that has the same time and memory limit. */
  private startEmpty(): void {
    const before = this.segments;
    this.segments = this.newStore(this.seed);
    // Nothing else could free its memory if a later step threw.
    before.dispose();
    this.pausesMaintenance = before.maintenance.isPaused;
    this.segments.setLimit(before.limiter.maxBytes, before.limiter.policy);
    for (const rule of FORMAT_RULES) this.segments.limiter.formats[rule] = before.limiter.formats[rule];
    this.segments.limiter.evictsCollections = before.limiter.evictsCollections;
    this.segments.limiter.reservedBytes = before.limiter.reservedBytes;
    this.segments.evictor.adoptRules();
    this.segments.tick(before.clockMs, 0);
    this.clockOffsetMs = before.clockOffsetMs;
    this.expiryPause = before.expiryPause;
    this.segments.values.compression = before.values.compression;
    this.options.keyEvents?.watch.onAllChanged();
  }

  /**
   * Marks the value that was just found as recently used. That is replicated state, so the mark goes through the log.
   */
  private markAsRead(): void {
    const { limiter, entry, values } = this.segments;
    if (tracksReads(limiter.policy) && values.use.nextCount(entry.location) > 0) this.readMarks.add(entry.tag, false);
  }
}
