/**
 * This module is the store for one copy of the data. It takes keys and values and decides where they are placed. Its
 * state is a function of the sequence of mutating calls, with the times and versions that they carry. Replicas in raft
 * mode that apply the same log therefore hold byte-identical stores (`stateHash`), including cleaning, expiry and
 * eviction.
 *
 * The time is an argument, and never runs backwards here: an earlier time counts as the largest one seen. Lookups
 * change nothing. A change that cannot be made throws a DcacheError and leaves every value unchanged.
 */
import { assert } from '../../../base/assert.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ValueCompressor } from '../../compression/value-compressor.js';
import { CollectionStore } from '../collections/collection-store.js';
import { isPacked, originalLength, storedBytesOf, unpackBlocks } from '../compression/blocks.js';
import { RecordContents } from '../compression/record-contents.js';
import { NO_OTHER_DB_KEYS } from '../../../protocol/databases.js';
import { Plugger } from '../holes/plugger.js';
import { earliestExpiry, type ExpiryPause } from '../log/expiry-pause.js';
import { Cleaner } from '../reclaim/cleaner.js';
import type { EvictionPolicy } from '../reclaim/eviction-policy.js';
import { Evictor } from '../reclaim/evictor.js';
import { Expirer, PartialDeletes } from '../reclaim/expirer.js';
import { Maintenance } from '../reclaim/maintenance.js';
import { MemoryLimiter } from '../reclaim/memory-limiter.js';
import { Reclaim, type ReclaimOptions, type NeededSegment } from '../reclaim/reclaim.js';
import { SpaceAllocator } from '../reclaim/space-allocator.js';
import type { SurvivorsDeps } from '../reclaim/survivors.js';
import { ExpiryChanges } from './expiry-changes.js';
import { type Location, segmentOf, STANDARD_LAYOUT } from './layout.js';
import type { LocationCommands } from './location-commands.js';
import { PartitionStore } from './partition-store.js';
import { Placement } from './placement.js';
import { type KeyRecordKind, RECORD_HEAD, RECORD_VALUE, recordBytes, RecordRefs, RecordView } from './record.js';
import { MAX_48_BITS } from '../../../protocol/codecs/field-bytes.js';
import { SlabPool } from './slab-pool.js';
import type { Condition, LookUp, SegmentStoreOptions, StoreCounters } from './store-options.js';
import { StoredEntry } from './stored-entry.js';
import { type FragmentRun, Values } from './values.js';
import { type DocumentKind, documentNumber } from '../../../protocol/data-types.js';

export class SegmentStore {
  readonly partition: PartitionStore;
  readonly commands: LocationCommands;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly cleaner: Cleaner;
  readonly values: Values;
  readonly hashes: CollectionStore;
  readonly expirer: Expirer;
  readonly evictor: Evictor;
  readonly allocator: SpaceAllocator;
  /** Frees memory that is shared with other stores, in ecc mode. */
  readonly reclaim: Reclaim;
  /** The result of the last successful lookup. It is valid until the next lookup or change. */
  readonly entry: StoredEntry;
  readonly pool: SlabPool;
  readonly plugger: Plugger;
  readonly maintenance: Maintenance;
  readonly expiries: ExpiryChanges = new ExpiryChanges(this);
  private readonly maxKeyBytes: number;
  private readonly ownMaxValueBytes: number | undefined;
  private readonly refs = new RecordRefs();
  private readonly view = new RecordView();
  private readonly makeSpaceFor = (sizeBytes: number): void => this.allocator.makeSpace(sizeBytes);
  /** The latest time seen. */
  private clock = 0;
  /** How far the store's clock is ahead of the wall clock (log-clock.ts). It is replicated together with the clock. */
  clockOffsetMs = 0;
  /** The caller sets it before it passes in a new log time. It is not part of images or snapshots. */
  expiryPause: ExpiryPause | undefined;
  /** The number of times that segments were abandoned as lost here. It is not part of the state. */
  losses = 0;

  constructor(options: SegmentStoreOptions) {
    this.maxKeyBytes = options.maxKeyBytes ?? LIMITS.maxKeyBytes;
    this.ownMaxValueBytes = options.maxValueBytes;
    this.partition =
      options.partition ??
      new PartitionStore(options.pool ?? new SlabPool(), options.layout ?? STANDARD_LAYOUT, options.hash, {
        openings: 0,
      });
    this.pool = this.partition.pool;
    assert(
      this.partition.table.layout.largestBytes >= 2 * this.maxKeyBytes,
      'the largest key fits a segment with a fragment',
    );
    const commands = options.intercept?.(this.partition) ?? this.partition;
    this.commands = commands;
    this.limiter = new MemoryLimiter(this.partition);
    this.limiter.restore(options.maxBytes ?? Infinity, options.policy ?? 'noeviction', 0);
    this.placement = new Placement(this.partition, commands, this.limiter);
    this.values = new Values(this.partition, commands, this.placement, this.limiter);
    const partialDeletes = new PartialDeletes(this.partition, this.values);
    const parts = {
      store: this.partition,
      commands,
      limiter: this.limiter,
      placement: this.placement,
      use: this.values.use,
    };
    const survivors: SurvivorsDeps = {
      ...parts,
      nowMs: () => this.clock,
      mostlyExpires: () => this.maintenance.mostlyExpires,
      move: (...record) => this.cleaner.moveRecord(...record),
    };
    this.plugger = new Plugger({ ...parts, ...survivors, partialDeletes });
    this.cleaner = new Cleaner({
      ...parts,
      plugger: this.plugger,
      minDeadShare: () => this.reclaim.minDeadShare,
      keepsEmptySegments: () => this.reclaim.keepsEmptySegments,
      finishesWhenIdle: options.cleansWhenIdle,
    });
    this.expirer = new Expirer(this.partition, commands, partialDeletes, this.values);
    const { partition, limiter, placement, cleaner, values } = this;
    this.evictor = new Evictor({ partition, commands, limiter, placement, cleaner, values, partialDeletes });
    this.allocator = new SpaceAllocator(this);
    this.maintenance = new Maintenance(this, survivors);
    const wallMs = (): number => this.clock - this.clockOffsetMs;
    const earliestExpiryMs = (): number =>
      this.expiryPause === undefined ? 0 : earliestExpiry(this.expiryPause, this.clock) - this.clockOffsetMs;
    this.hashes = new CollectionStore({
      partition,
      commands,
      limiter,
      placement,
      allocator: this.allocator,
      values,
      wallMs,
      earliestExpiryMs,
    });
    this.reclaim = new Reclaim({
      table: partition.table,
      limiter,
      cleaner,
      expirer: this.expirer,
      evictor: this.evictor,
      allocator: this.allocator,
    });
    partition.contents = new RecordContents(options.compressor ?? new ValueCompressor());
    this.entry = new StoredEntry(this.partition, this.values);
    this.adopt(options.state);
  }

  /** The largest time that a change has carried, in milliseconds. */
  get clockMs(): number {
    return this.clock;
  }

  /** The counters that another store needs, in addition to the partition, to continue with it. */
  get counters(): StoreCounters {
    const { keyCount, expiringBytes, largeValues, otherDbKeys } = this.values;
    const { liveFrom } = this.partition;
    const { clock: clockMs, clockOffsetMs } = this;
    return { clockMs, clockOffsetMs, keys: keyCount, expiringBytes, largeValues, liveFrom, otherDbKeys };
  }

  /** Returns all memory to the pool. The store must not be used afterwards. */
  dispose(): void {
    for (const segment of this.partition.table.all()) segment.dropBytes();
  }

  /** Looks up a key at `nowMs`. On a hit, `entry` describes the value. It changes nothing. */
  lookUp(key: Uint8Array, nowMs: number): LookUp {
    const { partition } = this;
    const tag = partition.keyTag(key);
    const location = partition.find(tag, key, 0, key.length);
    if (location === 0) return 'miss';
    if (this.isBroken(tag, location)) return 'miss';
    const { expiresAtMs } = partition.found;
    if (expiresAtMs > 0 && expiresAtMs <= this.clockAt(nowMs)) return 'expired';
    this.entry.tag = tag;
    this.entry.location = location;
    return 'hit';
  }

  /**
   * The fast path of `lookUp` for small values, with one index probe and no expiry check. Sealed data is verified.
   * `unsure` means that a full lookup is needed, or that something is wrong.
   */
  peek(key: Uint8Array): 'hit' | 'miss' | 'unsure' {
    const { partition, entry } = this;
    const tag = partition.keyTag(key);
    const location = partition.find(tag, key, 0, key.length);
    entry.tag = tag;
    // Another key may have the same tag, or this key may be corrupt.
    if (location === 0) return partition.index.first(tag) === 0 ? 'miss' : 'unsure';
    if (partition.found.kind !== RECORD_VALUE || !partition.isReadable(location)) return 'unsure';
    entry.location = location;
    return 'hit';
  }

  /**
   * Sets the value of `key`. It copies both, and neither may be a view into this store. `version` and `expiresAtMs` are
   * in 0..2^48-1, and an expiry of 0 means never. Returns false and changes nothing if `condition` does not hold.
   * @param isCompressed Whether the value has been compressed, as a whole or in blocks (compression/blocks.ts).
   * @throws DcacheError KEY_TOO_LARGE, VALUE_TOO_LARGE or STORE_FULL.
   */
  set(
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    nowMs: number,
    expiresAtMs = 0,
    condition?: Condition,
    isCompressed = false,
    as?: DocumentKind,
  ): boolean {
    const blocks = isCompressed && isPacked(value) ? unpackBlocks(value) : undefined;
    this.checkSizes(key, blocks === undefined ? value.length : originalLength(value));
    assert(version >= 0 && version <= MAX_48_BITS && expiresAtMs <= MAX_48_BITS, 'versions and times have 48 bits');
    const { partition } = this;
    this.advanceClock(nowMs);
    const tag = partition.keyTag(key);
    if (condition !== undefined && !this.holds(condition, tag, key)) {
      this.maintenance.afterChange(0);
      return false;
    }
    const isLarge = blocks !== undefined || value.length > partition.table.layout.fragmentAboveBytes;
    assert(!isLarge || !isCompressed || blocks !== undefined, 'a value that is compressed as a whole fits a record');
    const size = isLarge
      ? this.largeBytes(key, value.length, blocks?.length)
      : recordBytes(RECORD_VALUE, key.length, value.length, expiresAtMs > 0);
    this.allocator.admit(size, tag, key, this.clock, isCompressed ? originalLength(value) : value.length);
    if (isLarge) {
      const run = this.values.beginRun(key, tag);
      try {
        this.values.addToRun(run, blocks ?? value, this.makeSpaceFor);
        this.putHead(run, version, expiresAtMs, as);
      } catch (error) {
        this.values.dropRun(run);
        throw error;
      }
    } else {
      this.allocator.makeSpace(size);
      this.putRecord(RECORD_VALUE, key, value, version, expiresAtMs, tag, size, size, as, isCompressed);
    }
    this.maintenance.afterChange(size);
    return true;
  }

  /**
   * Returns whether a value of this size can be set on the fast path: it fits in the open segment, and any existing
   * value is small and unexpired. If so, `setFast` may follow, with no other lookup or change in between.
   */
  canSetFast(key: Uint8Array, valueBytes: number, nowMs: number): boolean {
    const { partition, entry } = this;
    const isSmall = key.length <= this.maxKeyBytes && valueBytes <= partition.table.layout.fragmentAboveBytes;
    if (!isSmall || this.limiter.isLimited) return false;
    if (this.placement.availableBytes('write') < recordBytes(RECORD_VALUE, key.length, valueBytes, true)) return false;
    const found = this.peek(key);
    if (found === 'miss') entry.location = 0;
    if (found !== 'hit') return found === 'miss';
    const { expiresAtMs } = partition.found;
    return expiresAtMs === 0 || expiresAtMs > this.clockAt(nowMs);
  }

  /** Like `set` at the store's time. It must follow `canSetFast`, whose lookup it reuses. */
  setFast(
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    isCompressed: boolean,
    as?: DocumentKind,
  ): void {
    const { partition, refs } = this;
    const { tag, location } = this.entry;
    const size = recordBytes(RECORD_VALUE, key.length, value.length, expiresAtMs > 0);
    let expiringBytes = expiresAtMs > 0 ? size : 0;
    refs.clear();
    if (location !== 0) {
      this.values.use.touch(tag);
      refs.add(tag, location, partition.found.sizeBytes);
      if (partition.found.expiresAtMs > 0) expiringBytes -= partition.found.sizeBytes;
    }
    const segment = this.placement.headOf('write');
    const number = documentNumber(as);
    const to = partition.append(segment, RECORD_VALUE, key, value, version, expiresAtMs, number, size, isCompressed);
    this.values.put(key, to, tag, refs, expiringBytes);
    this.maintenance.afterChange(size);
  }

  /**
   * Ensures that the stored data may grow by `bytes` through the writes that follow.
   * @throws DcacheError STORE_FULL
   */
  admitGrowth(bytes: number, mayUseReserve = false, lengthens = true): void {
    const reserve = mayUseReserve ? 'consumers' : lengthens ? undefined : 'overwrites';
    this.allocator.admitGrowth(bytes, this.clock, reserve);
  }

  /**
   * Starts a value of `totalBytes` that arrives in pieces, after checking that there is space for it now. It copies
   * `key`. The value becomes visible with `setRun`, and an unwanted run must be dropped. Several runs may be in
   * progress, even for the same key.
   * @param admitsPieces Whether the caller passes each piece to `SpaceAllocator.admitPiece`.
   * @throws DcacheError KEY_TOO_LARGE, VALUE_TOO_LARGE or STORE_FULL.
   */
  beginRun(key: Uint8Array, totalBytes: number, nowMs: number, admitsPieces = false): FragmentRun {
    this.checkSizes(key, totalBytes);
    this.advanceClock(nowMs);
    const tag = this.partition.keyTag(key);
    this.allocator.admit(this.largeBytes(key, totalBytes), tag, key, this.clock, totalBytes, admitsPieces);
    // `slice()` of a Buffer would not copy.
    return this.values.beginRun(new Uint8Array(key), tag);
  }

  /**
   * Writes the next bytes of the value. A primary in ecc mode compresses them first.
   * @param isCompressed Whether they are packed blocks (compression/blocks.ts).
   * @throws DcacheError STORE_FULL, after which the run must be dropped.
   */
  addToRun(run: FragmentRun, bytes: Uint8Array, isCompressed = false): void {
    const { compression } = this.values;
    const immediate = compression?.isImmediate === true ? compression.blocks : undefined;
    const blocks = isCompressed ? unpackBlocks(bytes) : immediate?.blocksOf(run.key, bytes);
    this.values.addToRun(run, blocks ?? bytes, this.makeSpaceFor);
    this.maintenance.afterChange(blocks === undefined ? bytes.length : storedBytesOf(blocks));
  }

  /**
   * Like `set`, with the run's value.
   * @throws DcacheError STORE_FULL, after which the run must be dropped.
   */
  setRun(run: FragmentRun, version: number, nowMs: number, expiresAtMs: number, as?: DocumentKind): void {
    this.advanceClock(nowMs);
    this.maintenance.afterChange(this.putHead(run, version, expiresAtMs, as));
  }

  /** Makes a run the value of its key, and returns the size of its head. */
  private putHead(run: FragmentRun, version: number, expiresAtMs: number, as: DocumentKind | undefined): number {
    const { key, tag, fragmentBytes } = run;
    const head = this.values.headOf(run);
    const size = recordBytes(RECORD_HEAD, key.length, head.length, expiresAtMs > 0);
    this.allocator.makeSpace(size);
    this.putRecord(RECORD_HEAD, key, head, version, expiresAtMs, tag, size, size + fragmentBytes, as);
    this.values.deferFragments(run);
    return size;
  }

  /** Discards what has been written of a run. */
  dropRun(run: FragmentRun): void {
    this.values.dropRun(run);
    this.maintenance.afterChange(0);
  }

  /** Deletes the value of `key`. Returns false and changes nothing if there is none or `condition` does not hold. */
  delete(key: Uint8Array, nowMs: number, condition?: Condition): boolean {
    this.advanceClock(nowMs);
    const { partition } = this;
    const tag = partition.keyTag(key);
    const location = partition.find(tag, key, 0, key.length);
    let done = false;
    if (location !== 0) {
      const { expiresAtMs } = partition.found;
      const expired = expiresAtMs > 0 && expiresAtMs <= this.clock;
      if (expired || condition === undefined || this.holds(condition, tag, key)) {
        partition.readAt(location, this.view);
        done = !expired && !this.values.isBroken(tag, this.view);
        this.values.remove(tag, location, this.view, expired ? 'expire' : 'delete');
      }
    }
    this.maintenance.afterChange(0);
    return done;
  }

  /** See `ExpiryChanges.set`. */
  setExpiry(key: Uint8Array, expiresAtMs: number, nowMs: number): boolean {
    return this.expiries.set(key, expiresAtMs, nowMs);
  }

  /**
   * Atomically deletes all keys whose values have versions below `liveFrom`, and returns their number. No record
   * changes; the expirer removes them like expired ones. After a clear there are none, and `liveFrom` is 0.
   */
  flush(liveFrom: number): number {
    const { keyCount, largeValues } = this.values;
    this.partition.flush(liveFrom);
    this.expirer.restartScan();
    if (liveFrom === 0) this.values.lazyFree.restore([]);
    this.values.restore(0, largeValues, 0, NO_OTHER_DB_KEYS);
    return keyCount;
  }

  /** Treats the keys in lower slots as flushed. The caller corrects the counters (I75). */
  onSlotsMoved(movedBelow: number): void {
    this.partition.onSlotsMoved(movedBelow);
    this.expirer.restartScan();
  }

  /**
   * Removes the fragments whose head was never written. A primary that takes over from another does this first, in its
   * own epoch.
   */
  dropHeadless(): void {
    for (const fragment of this.partition.headless.list()) this.values.removeFragment(fragment, 'delete');
  }

  /**
   * Removes everything in sealed segments whose bytes no node has any more. The key `count` stays exact if no value has
   * ever been written in fragments; otherwise a lost fragment counts as a key.
   */
  lose(numbers: readonly number[]): void {
    this.losses++;
    this.values.keyEvents?.onAllChanged();
    const byNumber = new Map(numbers.map((number) => [number, new RecordRefs()]));
    for (const { tag, location } of this.partition.recordsIn(new Set(numbers))) {
      byNumber.get(segmentOf(location))?.add(tag, location, 0);
    }
    for (const [number, records] of byNumber) {
      this.commands.lose(number, records);
      this.values.onLost(records.count);
    }
  }

  /** Counts a use of the key. In raft mode this is a change like any other, so all replicas must receive it. */
  touch(key: Uint8Array): void {
    this.touchTag(this.partition.keyTag(key));
  }

  /** Like `touch`. A tag identifies a key in four bytes of a log. */
  touchTag(tag: number): void {
    this.values.use.touch(tag);
  }

  /** Notes that a read has not found the key, which may have been evicted too early. Replicas need not receive that. */
  onMiss(key: Uint8Array): void {
    this.values.use.onMiss(key, this.values.keyCount);
  }

  /** Whether values must and can be evicted to bring the store below a lowered memory limit. */
  get mustEvict(): boolean {
    const { limiter, values } = this;
    if (!limiter.isLimited || limiter.policy === 'noeviction') return false;
    return (
      this.partition.table.liveBytes > limiter.liveLimitBytes && (limiter.policy === 'lru' || values.expiringBytes > 0)
    );
  }

  /**
   * Advances the time without a write, and spends about `budgetBytes` on expiry, cleaning and reaching a lowered limit.
   */
  tick(nowMs: number, budgetBytes: number, mayClean = true): void {
    this.advanceClock(nowMs);
    this.maintenance.step(budgetBytes, mayClean);
  }

  /** Runs `Reclaim.step`, which changes the store. */
  reclaimStep(nowMs: number, budgetBytes: number, terms: ReclaimOptions = {}): boolean {
    this.advanceClock(nowMs);
    return this.reclaim.step(this.clock, budgetBytes, terms);
  }

  /**
   * The rank of the segment that would be evicted next (`Segment.rank`), or Infinity if there is none. It
   * is 0 with the policies that do not follow use.
   */
  get coldestAt(): number {
    return this.evictor.coldestAt;
  }

  /** Runs `Reclaim.segmentToFetch`, which logs nothing. */
  segmentToReclaim(nowMs: number, isLastResort: boolean, mayEmpty = true): NeededSegment | undefined {
    return this.reclaim.segmentToFetch(this.clockAt(nowMs), isLastResort, mayEmpty);
  }

  /** Runs `Reclaim.stepIn`, which changes the store. */
  reclaimIn(wanted: NeededSegment, nowMs: number): void {
    this.advanceClock(nowMs);
    this.reclaim.stepIn(wanted, this.clock);
  }

  /**
   * Changes the memory limit; Infinity means none. A limit below current usage is accepted. Writes that need more
   * memory are then refused until deletes, expiry or eviction have brought the store below it, incrementally over the
   * following calls.
   */
  setLimit(maxBytes: number, policy: EvictionPolicy, keepsLarge = false): void {
    this.limiter.policy = policy;
    this.limiter.keepsLarge = keepsLarge;
    this.limiter.setMaxBytes(maxBytes);
  }

  /** Adopts the state that the commands of `partition` have left, so that requests can be decided on it. */
  private adopt(state: StoreCounters | undefined): void {
    this.placement.adopt();
    this.partition.nothingDueBeforeMs = 0;
    this.partition.flush(state?.liveFrom ?? 0);
    if (state === undefined) return;
    this.clock = state.clockMs;
    this.clockOffsetMs = state.clockOffsetMs;
    this.values.restore(state.expiringBytes, state.largeValues, state.keys, state.otherDbKeys);
  }

  private largeBytes(key: Uint8Array, valueBytes: number, blockCount = 1): number {
    const fragmentBytes = Math.min(valueBytes / blockCount, this.partition.table.layout.largestBytes - key.length);
    return Values.largeBytes(key.length, valueBytes, Math.max(1, fragmentBytes));
  }

  get maxValueBytes(): number {
    return this.ownMaxValueBytes ?? this.limiter.maxValueBytes;
  }

  /** @throws DcacheError KEY_TOO_LARGE or VALUE_TOO_LARGE. */
  checkSizes(key: Uint8Array, valueBytes: number, limitBytes?: number): void {
    if (key.length === 0 || key.length > this.maxKeyBytes) {
      throw new DcacheError('KEY_TOO_LARGE', `the key has ${key.length} bytes; 1 to ${this.maxKeyBytes} are allowed`);
    }
    // No limit is lower than this, so ordinary writes need not look theirs up.
    if (valueBytes <= (this.ownMaxValueBytes ?? LIMITS.maxAssembledBytes)) return;
    const maxBytes = limitBytes ?? this.maxValueBytes;
    if (valueBytes > maxBytes) {
      throw new DcacheError('VALUE_TOO_LARGE', `the value has ${valueBytes} bytes; the limit is ${maxBytes}`);
    }
  }

  /** Advances the clock and returns the store's resulting time. */
  advanceClock(nowMs: number): number {
    return (this.clock = this.clockAt(nowMs));
  }

  /** Returns what the clock would be if it were advanced. All that expires by then has ceased to exist at `nowMs`. */
  clockAt(nowMs: number): number {
    const { expiryPause: pause } = this;
    return Math.max(this.clock, pause === undefined ? nowMs : Math.min(nowMs, pause.sinceMs));
  }

  private holds(condition: Condition, tag: number, key: Uint8Array): boolean {
    const { found } = this.partition;
    const location = this.partition.find(tag, key, 0, key.length);
    const exists =
      location !== 0 && !this.isBroken(tag, location) && (found.expiresAtMs === 0 || found.expiresAtMs > this.clock);
    switch (condition.type) {
      case 'absent':
        return !exists;
      case 'present':
        return exists;
      case 'version':
        return exists && found.version === condition.version;
    }
  }

  /**
   * Returns whether the value in `found` at `location` has lost a fragment and therefore counts as missing. `found` is
   * left unchanged.
   */
  private isBroken(tag: number, location: Location): boolean {
    const { found } = this.partition;
    if (found.kind !== RECORD_HEAD) return false;
    this.partition.readAt(location, this.view);
    const isBroken = this.values.isBroken(tag, this.view);
    this.partition.readAt(location, found);
    return isBroken;
  }

  private putRecord(
    kind: KeyRecordKind,
    key: Uint8Array,
    content: Uint8Array,
    version: number,
    expiresAtMs: number,
    tag: number,
    size: number,
    totalBytes: number,
    as: DocumentKind | undefined,
    isCompressed = false,
  ): void {
    const segment = this.placement.place('write', size);
    const number = documentNumber(as);
    const to = this.partition.append(segment, kind, key, content, version, expiresAtMs, number, size, isCompressed);
    this.values.replace(key, to, tag, expiresAtMs > 0 ? totalBytes : 0, this.clock);
  }
}
