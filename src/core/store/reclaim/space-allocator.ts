/**
 * This module ensures that a value may be added and that its records can be placed. It drops expired values, cleans
 * segments, and evicts values as far as the policy allows. Otherwise the write is refused before anything has changed.
 */
import { DcacheError } from '../../../base/errors.js';
import { decodeHeadValue } from '../segments/fragments.js';
import { PAGE_BYTES } from '../segments/layout.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RECORD_HEAD } from '../segments/record.js';
import type { FragmentRun, Values } from '../segments/values.js';
import type { Cleaner } from './cleaner.js';
import type { Evictor } from './evictor.js';
import type { Expirer } from './expirer.js';
import type { MemoryLimiter } from './memory-limiter.js';

/** The bytes that expiry scans to free space for a value that does not fit. */
const EXPIRY_SCAN_BYTES = 64 * 1024;
/** The minimum bytes that one write evicts before it is admitted under a lowered limit. */
const MIN_DESCENT_BYTES = 64 * 1024;
/** The maximum number of segments that one write cleans before it evicts or is refused. */
const MAX_CLEANINGS = 32;

/** The writes that may exceed the limit of live records, each by an amount of `MemoryLimiter`. */
export type Reserve = 'consumers' | 'overwrites';

/** The parts of a store that are needed to free space. */
export interface SpaceAllocatorDeps {
  readonly partition: PartitionStore;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly cleaner: Cleaner;
  readonly values: Values;
  readonly expirer: Expirer;
  readonly evictor: Evictor;
}

export class SpaceAllocator {
  private readonly deps: SpaceAllocatorDeps;
  /** Set while writes that were admitted together are in progress. Only `withReservation` changes it. */
  isReserved = false;
  /** Returns the protected keys of the write in progress. */
  ownKeys: (() => Iterable<Uint8Array>) | undefined;
  private mayEvict = true;

  constructor(deps: SpaceAllocatorDeps) {
    this.deps = deps;
  }

  /**
   * Ensures that a value of `totalBytes` for `key` may be added to the live data.
   * @param length The length of the value.
   * @param isInPieces Whether `admitPiece` follows, because the stored size is not known yet.
   */
  admit(totalBytes: number, tag: number, key: Uint8Array, nowMs: number, length: number, isInPieces = false): void {
    const { partition, limiter, values } = this.deps;
    if (!limiter.isLimited || this.isReserved) return;
    const limit = limiter.liveLimitBytes;
    if (partition.table.liveBytes + totalBytes <= limit) return;
    this.deps.expirer.step(nowMs, EXPIRY_SCAN_BYTES);
    const old = partition.find(tag, key, 0, key.length);
    const oldExpires = partition.found.expiresAtMs > 0;
    const isOverwrite = limiter.formats.comparesStored && old !== 0 && length <= values.valueBytes(partition.found);
    const oldBytes = old === 0 ? 0 : values.storedBytes(tag, old, partition.found);
    const growth = totalBytes - oldBytes;
    // The growth of a value in pieces is not known yet, so any reserve suffices here.
    this.withReserve(isInPieces ? -Infinity : growth, isOverwrite ? 'overwrites' : undefined, () =>
      this.reclaimFor(growth, totalBytes, oldExpires ? 0 : oldBytes),
    );
  }

  /** Ensures that a run whose value has `length` may grow by `bytes`, if `admit` has left that open. */
  admitPiece({ key, tag, fragmentBytes }: FragmentRun, bytes: number, length: number): void {
    const { partition, limiter, values } = this.deps;
    if (!limiter.isLimited || !limiter.formats.comparesStored) return;
    const keptBytes = limiter.policy === 'noeviction' ? partition.table.liveBytes : this.keptBytes;
    const excessBytes = keptBytes + bytes - limiter.liveLimitBytes - limiter.overwriteReserveBytes;
    const old = excessBytes > 0 ? partition.find(tag, key, 0, key.length) : 0;
    if (old === 0 || length > values.valueBytes(partition.found)) return;
    const isKept = limiter.policy === 'noeviction' || partition.found.expiresAtMs === 0;
    const oldBytes = values.storedBytes(tag, old, partition.found);
    if (fragmentBytes + bytes > oldBytes && excessBytes > (isKept ? oldBytes : 0)) throw this.fullError(length);
  }

  /**
   * Ensures that the live data may grow by `bytes`.
   * @param reserve What live records may use beyond their limit if no space can be freed.
   */
  admitGrowth(bytes: number, nowMs: number, reserve?: Reserve): void {
    const { partition, limiter, expirer } = this.deps;
    if (!limiter.isLimited || this.isReserved || partition.table.liveBytes + bytes <= limiter.liveLimitBytes) return;
    expirer.step(nowMs, EXPIRY_SCAN_BYTES);
    this.withReserve(bytes, reserve, () => this.reclaimFor(bytes, bytes, 0));
  }

  /** Runs `reclaim`, whose refusal does not count if the growth fits the reserve. */
  private withReserve(growth: number, reserve: Reserve | undefined, reclaim: () => void): void {
    const { partition, limiter } = this.deps;
    try {
      reclaim();
    } catch (error) {
      if (reserve === undefined || !(error instanceof DcacheError && error.code === 'STORE_FULL')) throw error;
      const reserveBytes = reserve === 'consumers' ? limiter.consumerReserveBytes : limiter.overwriteReserveBytes;
      if (partition.table.liveBytes + growth > limiter.liveLimitBytes + reserveBytes) throw error;
    }
  }

  /** @param freedBytes The size of the data without a TTL that this write removes. */
  private reclaimFor(growth: number, neededBytes: number, freedBytes: number): void {
    const { partition, limiter, values } = this.deps;
    const limit = limiter.liveLimitBytes;
    if (growth <= 0) return;
    const targetBytes = Math.max(limit, partition.table.liveBytes) - growth;
    while (partition.table.liveBytes > targetBytes && values.lazyFree.isDue) values.lazyFree.step(EXPIRY_SCAN_BYTES);
    if (partition.table.liveBytes + growth <= limit || values.lazyFree.isDue) return;
    const { policy } = limiter;
    if (policy === 'noeviction') throw this.fullError(neededBytes);
    const keptBytes = policy === 'lru' ? 0 : this.keptBytes - freedBytes;
    if (keptBytes + neededBytes > limit) throw this.fullError(neededBytes);
    const fits = (isExact: boolean): boolean => {
      let bytes = this.keptBytes + growth;
      for (const key of this.ownKeys?.() ?? []) bytes += this.evictableBytesOf(key, isExact);
      return bytes <= limit;
    };
    if (this.ownKeys !== undefined && !fits(false) && !fits(true)) throw this.fullError(neededBytes);
    this.evictTo(limit - growth, Math.max(MIN_DESCENT_BYTES, 2 * neededBytes));
  }

  /** The live bytes that an eviction policy never evicts. */
  get keptBytes(): number {
    const { limiter, partition, values } = this.deps;
    return limiter.policy === 'lru' ? 0 : partition.table.liveBytes - values.expiringBytes;
  }

  /**
   * Returns the stored size of a key, or 0 if the policy never evicts it. A large string whose fragments are not all
   * local counts with its length.
   * @param isExact If false, a large string gets an upper bound, so that its fragments are not visited.
   */
  evictableBytesOf(key: Uint8Array, isExact = true): number {
    const { limiter, partition, values } = this.deps;
    if (limiter.policy === 'noeviction') return 0;
    const { found } = partition;
    const tag = partition.keyTag(key);
    const location = partition.find(tag, key, 0, key.length);
    if (location === 0 || (limiter.policy !== 'lru' && found.expiresAtMs === 0)) return 0;
    if (found.kind !== RECORD_HEAD) return values.storedBytes(tag, location, found);
    const [{ sizeBytes }, { valueBytes }] = [found, decodeHeadValue(found)];
    return isExact ? (values.tryFragmentedBytes(found) ?? sizeBytes + valueBytes) : sizeBytes + 2 * valueBytes;
  }

  /** Evicts values until at most `limit` bytes are live, `budgetBytes` are spent, or nothing is left to evict. */
  evictTo(limit: number, budgetBytes: number): void {
    let freed = 0;
    while (this.deps.partition.table.liveBytes > limit && freed < budgetBytes) {
      const bytes = this.evict();
      if (bytes === 0) return;
      freed += bytes;
    }
    if (this.mayEvict) this.deps.evictor.finishSegment(freed);
  }

  /**
   * Evicts about `budgetBytes` of values, as far as the policy allows. It stops early once it has moved records in use of
   * about the size of the segment that the store opens next: all moves are in the log at the same time, which has little
   * space (memory/memory-reserve.ts), and writes wait for them. Returns the bytes that have become dead, which is 0 only
   * if there was no progress.
   * @param isLastResort Whether no other partition of this node has anything to evict.
   */
  evictBytes(budgetBytes: number, isLastResort: boolean): number {
    const { cleaner, partition, evictor } = this.deps;
    const keptBefore = evictor.sparedBytes + evictor.keptInPlaceBytes;
    const maxMoved = cleaner.movedBytes + partition.table.nextSegmentBytes;
    let freed = 0;
    while (freed < budgetBytes) {
      const bytes = this.evict(isLastResort, maxMoved - cleaner.movedBytes);
      if (bytes === 0) break;
      freed += bytes;
    }
    freed += evictor.finishSegment(freed, maxMoved - cleaner.movedBytes);
    return freed + evictor.sparedBytes + evictor.keptInPlaceBytes - keptBefore;
  }

  private evict(isLastResort = false, stepBytes?: number): number {
    // No live value is evicted while the remains of a deleted one can be freed.
    const { lazyFree } = this.deps.values;
    if (lazyFree.isDue) return Math.max(1, lazyFree.step(EXPIRY_SCAN_BYTES));
    return this.mayEvict ? this.deps.evictor.evictNext(isLastResort, stepBytes) : 0;
  }

  /** Ensures that a record of `sizeBytes` can be placed. */
  makeSpace(sizeBytes: number): void {
    let cleanings = 0;
    let freed = 0;
    while (!this.deps.placement.canPlace('write', sizeBytes)) {
      if (cleanings++ < MAX_CLEANINGS && this.deps.cleaner.cleanOne()) continue;
      if (this.isReserved && this.deps.partition.table.numbers.lowestFree(sizeBytes) !== 0) return;
      const bytes = this.evict();
      if (bytes === 0) throw this.fullError(sizeBytes);
      freed += bytes;
      if (freed >= sizeBytes) cleanings = freed = 0;
    }
  }

  /**
   * Ensures that records totalling `bytes` can be placed consecutively, without any eviction in between.
   * @param largestBytes The size of the largest record.
   */
  makeSpaceForAll(bytes: number, largestBytes: number): void {
    const { partition, placement, limiter } = this.deps;
    const { table } = partition;
    const { largestBytes: segmentBytes, maxSegments } = table.layout;
    // A single segment for all records might be much larger than the reservation.
    if (this.isReserved && limiter.isLimited && table.limit + bytes / PAGE_BYTES < maxSegments) return;
    if (bytes <= segmentBytes) {
      this.makeSpace(bytes);
      return void placement.place('write', bytes);
    }
    // Each segment may waste almost one record at its end.
    const segments = Math.ceil(bytes / (segmentBytes - largestBytes)) + 1;
    // Raft mode ignores the free numbers below the highest one, because the logs of earlier releases must replay alike.
    const hasNumbers = (): boolean =>
      limiter.usesNodeLimit
        ? segments * segmentBytes <= table.numbers.freeAddressBytes
        : table.limit + segments <= maxSegments;
    const canPlaceAll = (): boolean => hasNumbers() && limiter.mayOpen(segments * segmentBytes, false);
    let [cleanings, freed] = [0, 0];
    while (!canPlaceAll()) {
      if (cleanings++ < MAX_CLEANINGS && this.deps.cleaner.cleanOne()) continue;
      const evicted = this.evict();
      if (evicted === 0) throw this.fullError(bytes);
      freed += evicted;
      // Eviction by TTL releases no segment, so cleaning must resume.
      if (limiter.formats.protectsKeys && freed >= segmentBytes) cleanings = freed = 0;
    }
  }

  /**
   * Ensures that records of about `bytes` can be written. Call it before `withReservation`.
   * @param largestBytes The maximum size of one value among them.
   */
  reserve(bytes: number, largestBytes: number): void {
    const { partition, placement, limiter, cleaner } = this.deps;
    if (!limiter.isLimited) return;
    const { layout } = partition.table;
    const forLargest = layout.sizeBytes(layout.firstOfSize(Math.min(largestBytes, layout.largestBytes)));
    // The last record may open a segment of its own, and cleaning needs its whole reserve.
    const neededBytes = bytes + Math.max(forLargest, layout.sizeAtBytes(limiter.maxBytes));
    let [cleanings, freed] = [0, 0];
    while (placement.availableBytes('write') < bytes && !limiter.mayOpen(neededBytes, false)) {
      if (cleanings++ < MAX_CLEANINGS && cleaner.cleanOne()) continue;
      const ended = this.evict();
      if (ended === 0) throw this.fullError(bytes);
      freed += ended;
      if (freed >= bytes) cleanings = freed = 0;
    }
  }

  /** Runs `work` so that none of its writes is refused and nothing is evicted between them. */
  withReservation<Result>(work: () => Result): Result {
    this.isReserved = true;
    try {
      return work();
    } finally {
      this.isReserved = false;
    }
  }

  /** Runs `work` so that it is refused where it would have to evict for space. */
  withoutEviction<Result>(work: () => Result): Result {
    this.mayEvict = false;
    try {
      return work();
    } finally {
      this.mayEvict = true;
    }
  }

  private fullError(neededBytes: number): DcacheError {
    const { limiter, partition } = this.deps;
    if (!limiter.isLimited)
      return new DcacheError(
        'STORE_FULL',
        `all ${partition.table.layout.maxSegments} segments of the store are in use`,
      );
    return new DcacheError(
      'STORE_FULL',
      `the store has no free memory for ${neededBytes} more bytes under its limit of ${limiter.maxBytes} bytes ` +
        `(policy ${limiter.policy}): delete keys, or override --max-memory or --eviction with dcache cluster config`,
    );
  }
}
