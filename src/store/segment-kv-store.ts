/**
 * The state machine of raft mode on a segment store: requests are decided (kv-decisions.ts) in the order of the log. Places in
 * memory, cleaning, expiry and eviction follow from that order, so that replicas hold byte-identical stores.
 *
 * The log's time is the segment store's clock. A value that is over by it does not exist, whether or not it has been removed;
 * `count` and `flush` still count it until then, which for a few thousand values is within the call that moves the time.
 *
 * The pool of memory outlives the segment stores: flush, founding and restore put another one in the place of the old one, which
 * gives back what no snapshot holds.
 */
import { assert } from '../base/assert.js';
import { Fnv32 } from '../base/fnv.js';
import { LIMITS } from '../base/limits.js';
import { dictionaryOf, type ValuePacker } from '../compression/value-packer.js';
import { ALL_DATABASES } from './databases.js';
import { FIRST_TAG } from './index/hash-index.js';
import { type HashSeed, seedOfCluster, SipKeyHash } from './index/key-hash.js';
import { KvDecisions } from './kv-decisions.js';
import type { SegmentLayout } from './segments/layout.js';
import type { LoggedWrite } from './log/logged-writes.js';
import { type MemoryRules, sameRules } from './reclaim/memory-cap.js';
import { removeKeys } from './remove-keys.js';
import { storeRepacked } from './segments/repacking.js';
import type { KeyWrite, ReadReply, ReadRequest, Rejection, WriteReply, WriteRequest } from './requests.js';
import { type KvState, SegmentKvRestore, SegmentKvSnapshot } from './snapshot/segment-kv-snapshot.js';
import { SegmentStore } from './segments/segment-store.js';
import { SEGMENT_OBJECT_BYTES } from './segments/segment.js';
import { SlabPool } from './segments/slab-pool.js';
import { cutSnapshot } from './snapshot/snapshot.js';
import { hashOfStore } from './snapshot/state-hash.js';
import type { KvStore, StoreRestore, StoreSnapshot, StoreStats } from './store.js';
import { Uploads } from './log/uploads.js';
import type { KeyEventBuffer } from './watch/key-event-buffer.js';

/** Layout and length of keys are for tests; a cluster has the standard ones, the same on every node. */
export interface SegmentKvStoreOptions {
  readonly layout?: SegmentLayout;
  readonly maxKeyBytes?: number;
  /** Knows with what values are packed. */
  readonly packer?: ValuePacker;
  readonly news?: KeyEventBuffer;
  readonly pool?: SlabPool;
}

/** Work on expired values, cleaning and a lowered cap that each call of `advanceTime` may do: a pause of about a millisecond. */
const UPKEEP_BYTES = 256 * 1024;
/** Keys that a flush of one database removes in one step: a pause of a few milliseconds. */
const FLUSH_KEYS = 1024;
const UNFOUNDED: HashSeed = { low: 0, high: 0 };

export class SegmentKvStore implements KvStore {
  private readonly options: SegmentKvStoreOptions;
  private readonly pool: SlabPool;
  private seed = UNFOUNDED;
  private founded = false;
  private segments: SegmentStore;
  /** Writes that took effect, expiries alone apart; every version is drawn from it, so none comes twice. */
  private lastVersion = 0;
  private readonly decisions = new KvDecisions({
    segments: () => this.segments,
    nextVersion: () => this.lastVersion + 1,
    onWritten: (version) => (this.lastVersion = version),
    onHit: () => this.markAsRead(),
  });
  private readonly uploads = new Uploads();
  private readonly packing: LoggedPacking;
  /** Tags of values read here that are not marked yet; no part of the state. */
  private readonly readMarks = new Set<number>();

  constructor(options: SegmentKvStoreOptions = {}) {
    this.options = options;
    this.pool = options.pool ?? new SlabPool();
    this.packing = new LoggedPacking(options.packer);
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

  /** For whoever looks at what is stored. */
  get segmentStore(): SegmentStore {
    return this.segments;
  }

  get upkeepDueMs(): number {
    return this.segments.hasToEvict ? this.timeMs : this.segments.expirer.dueMs;
  }

  get memoryRules(): MemoryRules {
    const { maxBytes, policy, keepsLarge, knowsCollections } = this.segments.cap;
    return {
      maxBytes,
      policy,
      ...(keepsLarge ? { keepsLarge } : {}),
      ...(knowsCollections ? { knowsCollections } : {}),
    };
  }

  setMemoryRules(rules: MemoryRules): void {
    if (!sameRules(rules, this.memoryRules)) this.segments.setCap(rules.maxBytes, rules.policy, rules.keepsLarge);
    this.segments.cap.knowsCollections ||= rules.knowsCollections === true;
  }

  applyReadMarks(marks: readonly number[]): void {
    for (const tag of marks) this.segments.touchTag(tag);
  }

  takeReadMarks(): readonly number[] {
    const marks = [...this.readMarks];
    this.readMarks.clear();
    return marks;
  }

  advanceTime(timeMs: number): void {
    this.segments.tick(timeMs, UPKEEP_BYTES);
  }

  onFounded(clusterId: string): void {
    if (this.founded) return;
    assert(this.lastVersion === 0, 'a cluster is founded before anything is written');
    this.founded = true;
    this.seed = seedOfCluster(clusterId);
    this.startEmpty();
  }

  apply(write: WriteRequest): WriteReply;
  apply(write: LoggedWrite): WriteReply | undefined;
  apply(write: LoggedWrite): WriteReply | undefined {
    switch (write.type) {
      case 'flush':
        return this.flush(write);
      case 'piece':
        return this.uploads.add(this.segments, write);
      case 'finish':
        return this.uploads.finish(this.segments, this.decisions, write);
      case 'drop':
        this.uploads.drop(this.segments, write.upload);
        return undefined;
      case 'repack':
        if (this.packing.takes(write)) storeRepacked(this.segments, write.key, write);
        return undefined;
      case 'set':
      case 'transaction': {
        const decided = this.packing.asDecided(write);
        return decided.type === 'rejected' ? decided : this.decisions.write(decided);
      }
      default:
        return this.decisions.write(write);
    }
  }

  /** At once, unless other databases have keys that stay. */
  private flush({ database = 0, fromTag = FIRST_TAG }: Extract<WriteRequest, { readonly type: 'flush' }>): WriteReply {
    const { keyCount, marked } = this.segments.values;
    if (database !== ALL_DATABASES && (database > 0 || marked.length > 0)) {
      const { removed, nextTag } = removeKeys(this.segments, fromTag, FLUSH_KEYS, database);
      return { type: 'flush', removed, ...(nextTag === undefined ? {} : { nextTag }) };
    }
    this.startEmpty();
    this.uploads.onEmptied();
    return { type: 'flush', removed: keyCount };
  }

  packsWith(open: number, known: ReadonlySet<number>): void {
    this.packing.packsWith(open, known);
  }

  dropUploads(): void {
    this.uploads.dropAll(this.segments);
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
    return hashOfStore(this.segments) + own.hex();
  }

  snapshot(): StoreSnapshot {
    const { seed, founded, lastVersion, clockOffsetMs } = this;
    const uploads = this.uploads.list();
    return new SegmentKvSnapshot({ seed, founded, lastVersion, clockOffsetMs, uploads }, cutSnapshot(this.segments));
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
    this.options.news?.watch.onAllChanged();
  }

  private newStore(seed: HashSeed): SegmentStore {
    const store = new SegmentStore({ ...this.options, hash: new SipKeyHash(seed), pool: this.pool });
    store.values.news = this.options.news;
    return store;
  }

  /** Puts an empty store, with the same time and cap, in the place of the old one. */
  private startEmpty(): void {
    const before = this.segments;
    this.segments = this.newStore(this.seed);
    this.segments.setCap(before.cap.maxBytes, before.cap.policy);
    this.segments.cap.knowsCollections = before.cap.knowsCollections;
    this.segments.tick(before.clockMs, 0);
    this.clockOffsetMs = before.clockOffsetMs;
    before.dispose();
    this.options.news?.watch.onAllChanged();
  }

  /** The value that was just found is warm. Which values are is part of the replicated state, so it goes through the log. */
  private markAsRead(): void {
    const { cap, entry } = this.segments;
    if (cap.policy !== 'lru' || this.readMarks.size >= LIMITS.maxReadMarks || entry.isTouched) return;
    this.readMarks.add(entry.tag);
  }
}

/**
 * Where the memory of a store is, in bytes. Typed arrays are counted exactly, by what was allocated; the objects around them
 * (one a segment, one a bucket of the index) by constants.
 */
interface StoreAccount {
  /** Keys that have a value, those included whose time is over but that are not removed yet. */
  readonly keys: number;
  /** Entries of the index: keys, and fragments of large values. */
  readonly entries: number;
  /** Records that the index names, headers and padding included. */
  readonly liveBytes: number;
  /** Of these, fragments of values whose head is not written yet. */
  readonly headlessBytes: number;
  /** Records that ended and whose segment is not cleaned yet. */
  readonly deadBytes: number;
  /** Memory of segments behind their last record. */
  readonly unusedBytes: number;
  /** Bits and objects of the segments. */
  readonly tableBytes: number;
  readonly indexBytes: number;
  /** Blocks of segments that are gone, held by readers' pins. */
  readonly lingeringBytes: number;
  /** Memory of the pool that no segment has. Never touched, or kept for the next segment. */
  readonly idleBytes: number;
  /** The sum of all: live + dead + unused + table + index + lingering + idle. */
  readonly totalBytes: number;
  /** What the memory cap compares with `maxBytes`. */
  readonly chargedBytes: number;
}

/** Adds up one store. Of a pool that stores share, `lingeringBytes` and `idleBytes` are the whole pool's. */
export function accountOf(store: SegmentStore): StoreAccount {
  const partition = store.partition;
  let memoryBytes = 0;
  let lengths = 0;
  let tableBytes = 0;
  for (const segment of partition.table.all()) {
    memoryBytes += segment.heldBytes;
    // A segment whose raw bytes were dropped has a length but no memory.
    lengths += Math.min(segment.length, segment.heldBytes);
    tableBytes += segment.bitBytes + SEGMENT_OBJECT_BYTES;
  }
  const { pool } = store;
  const liveBytes = partition.table.liveBytes;
  const indexBytes = partition.index.heldBytes;
  const lingeringBytes = pool.lingeringBytes;
  const idleBytes = pool.slabBytes - pool.blockBytes;
  return {
    keys: store.values.keyCount,
    entries: partition.index.size,
    liveBytes,
    headlessBytes: partition.headless.bytes,
    deadBytes: lengths - liveBytes,
    unusedBytes: memoryBytes - lengths,
    tableBytes,
    indexBytes,
    lingeringBytes,
    idleBytes,
    totalBytes: memoryBytes + tableBytes + indexBytes + lingeringBytes + idleBytes,
    chargedBytes: store.cap.chargedBytes,
  };
}

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;
type PackingWrite = Extract<KeyWrite, { readonly type: 'set' | 'transaction' }>;

/** Its leader had not applied for long what stands in the log before. */
const DICTIONARY_GONE: Rejection = {
  type: 'rejected',
  code: 'OVERLOADED',
  message:
    'the value was compressed with an obsolete dictionary, because the leader had fallen behind; nothing was ' +
    'changed, send it again',
};

/**
 * Packed values as they come in the log of raft mode. Their leader packs with the dictionary that is open as far as it knows, which another may have
 * replaced in the log before them. What is stored follows from the place in the log alone, so that replicas agree (I22).
 */
class LoggedPacking {
  private readonly packer: ValuePacker | undefined;
  /** Number of the one with which values are packed from here on in the log; 0: none. */
  private open = 0;
  /** Those that are not dropped here in the log. The packer may know more, or forget them at another time than other nodes. */
  private known: ReadonlySet<number> = new Set();

  constructor(packer: ValuePacker | undefined) {
    this.packer = packer;
  }

  packsWith(open: number, known: ReadonlySet<number>): void {
    this.open = open;
    this.known = known;
  }

  /** The write as it is to be decided: what is packed with a closed dictionary comes as it is, so that none is stored after the closing. */
  asDecided(write: PackingWrite): KeyWrite | Rejection {
    const sets = write.type === 'set' ? [write] : write.requests.filter((part) => part.type === 'set');
    const packedWith = sets.filter(({ isPacked }) => isPacked === true).map(({ value }) => dictionaryOf(value, 0));
    if (packedWith.every((number) => number === this.open)) return write;
    if (!packedWith.every((number) => this.known.has(number))) return DICTIONARY_GONE;
    if (write.type === 'set') return this.asStored(write);
    return { ...write, requests: write.requests.map((part) => (part.type === 'set' ? this.asStored(part) : part)) };
  }

  /** Whether a value may be stored anew in this form. */
  takes({ isPacked, value }: Extract<LoggedWrite, { readonly type: 'repack' }>): boolean {
    return !isPacked || dictionaryOf(value, 0) === this.open;
  }

  private asStored(set: SetRequest): SetRequest {
    const { packer } = this;
    if (set.isPacked !== true || packer === undefined || dictionaryOf(set.value, 0) === this.open) return set;
    const { isPacked: _packed, ...plain } = { ...set, value: packer.unpack(set.value, 0, set.value.length) };
    return plain;
  }
}
