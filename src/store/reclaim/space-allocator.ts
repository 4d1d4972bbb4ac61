/**
 * Sees to it that a value may be added and that its records can be placed: what is over is dropped, segments are cleaned,
 * values are evicted as far as the policy allows, and otherwise the write is refused before anything has changed.
 */
import { DcacheError } from '../../base/errors.js';
import type { Cleaner } from './cleaner.js';
import type { Evictor } from './evictor.js';
import type { Expirer } from './expirer.js';
import { MAX_SEGMENTS, PAGE_BYTES } from '../segments/layout.js';
import type { MemoryCap } from './memory-cap.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import type { Values } from '../segments/values.js';

/** A value that does not fit gives expired ones this much reading to make room. */
const EXPIRY_FOR_ROOM_BYTES = 64 * 1024;
/** One write ends values of at least this many bytes before it is let through under a cap that was lowered. */
const MIN_DESCENT_BYTES = 64 * 1024;
/** Segments that one write cleans, at most, before it evicts or is refused. */
const MAX_CLEANINGS = 32;

/** The parts of a store that making room takes. */
export interface SpaceAllocatorDeps {
  readonly partition: PartitionStore;
  readonly cap: MemoryCap;
  readonly placement: Placement;
  readonly cleaner: Cleaner;
  readonly values: Values;
  readonly expirer: Expirer;
  readonly evictor: Evictor;
}

export class SpaceAllocator {
  private readonly deps: SpaceAllocatorDeps;
  /** Writes are under way that have been let through together. */
  private isPromised = false;

  constructor(deps: SpaceAllocatorDeps) {
    this.deps = deps;
  }

  /** Sees to it that a value of `totalBytes` for `key` may be added to what is live. */
  admit(totalBytes: number, tag: number, key: Uint8Array, nowMs: number): void {
    const { partition, cap, values } = this.deps;
    if (!cap.isLimited || this.isPromised) return;
    const limit = cap.liveLimitBytes;
    if (partition.table.liveBytes + totalBytes <= limit) return;
    this.deps.expirer.step(nowMs, EXPIRY_FOR_ROOM_BYTES);
    const old = partition.find(tag, key, 0, key.length);
    const oldExpires = partition.found.expiresAtMs > 0;
    const oldBytes = old === 0 ? 0 : values.storedBytes(tag, old, partition.found);
    this.makeWay(totalBytes - oldBytes, totalBytes, oldExpires ? 0 : oldBytes);
  }

  /** Sees to it that what is live may grow by `bytes`. */
  admitGrowth(bytes: number, nowMs: number): void {
    const { partition, cap, expirer } = this.deps;
    if (!cap.isLimited || this.isPromised || partition.table.liveBytes + bytes <= cap.liveLimitBytes) return;
    expirer.step(nowMs, EXPIRY_FOR_ROOM_BYTES);
    this.makeWay(bytes, bytes, 0);
  }

  /** As `admitGrowth`, but where no room can be made, live records may exceed their limit by the reserve for consumers. */
  admitConsumerGrowth(bytes: number, nowMs: number): void {
    const { partition, cap } = this.deps;
    try {
      this.admitGrowth(bytes, nowMs);
    } catch (error) {
      const isFull = error instanceof DcacheError && error.code === 'STORE_FULL';
      if (!isFull || partition.table.liveBytes + bytes > cap.liveLimitBytes + cap.consumerReserveBytes) throw error;
    }
  }

  /** @param goesBytes of what never ends by itself, and goes with the write that this is for */
  private makeWay(growth: number, neededBytes: number, goesBytes: number): void {
    const { partition, cap, values } = this.deps;
    const limit = cap.liveLimitBytes;
    if (growth <= 0) return;
    const enough = Math.max(limit, partition.table.liveBytes) - growth;
    while (partition.table.liveBytes > enough && values.remains.isDue) values.remains.step(EXPIRY_FOR_ROOM_BYTES);
    if (partition.table.liveBytes + growth <= limit || values.remains.isDue) return;
    const { policy } = cap;
    if (policy === 'noeviction') throw this.fullError(neededBytes);
    const stays = policy === 'lru' ? 0 : partition.table.liveBytes - values.expiringBytes - goesBytes;
    if (stays + neededBytes > limit) throw this.fullError(neededBytes);
    this.evictTo(limit - growth, Math.max(MIN_DESCENT_BYTES, 2 * neededBytes));
  }

  /** Ends values until at most `limit` bytes are live, `budgetBytes` are spent or nothing is left to end. */
  evictTo(limit: number, budgetBytes: number): void {
    let freed = 0;
    while (this.deps.partition.table.liveBytes > limit && freed < budgetBytes) {
      const bytes = this.evict();
      if (bytes === 0) return;
      freed += bytes;
    }
  }

  /**
   * Ends values of about `budgetBytes`, as far as the policy allows; returns the bytes that are dead now. Moves about one segment's worth of
   * what was read out of the way, of the size that the store opens next, and then ends that as well: all of it is in the log at once, which
   * has room for little (replication/memory-reserve.ts), and writes wait for it.
   * @param isLastResort no other partition of this node has anything to end.
   */
  evictBytes(budgetBytes: number, isLastResort: boolean): number {
    const { cleaner, partition } = this.deps;
    const { layout, writtenBytes } = partition.table;
    const mostMoved = cleaner.movedBytes + layout.sizeAtBytes(writtenBytes);
    let freed = 0;
    while (freed < budgetBytes) {
      const bytes = this.evict(isLastResort, mostMoved - cleaner.movedBytes);
      if (bytes === 0) break;
      freed += bytes;
    }
    return freed + this.deps.evictor.finishSegment(freed, mostMoved - cleaner.movedBytes);
  }

  private evict(isLastResort = false, mostTouched?: number): number {
    // Nothing that is still good goes while there is something that has ended.
    const { remains } = this.deps.values;
    if (remains.isDue) return Math.max(1, remains.step(EXPIRY_FOR_ROOM_BYTES));
    switch (this.deps.cap.policy) {
      case 'noeviction':
        return 0;
      case 'lru':
        return this.deps.evictor.evictColdest(isLastResort, mostTouched);
      case 'ttl':
        return this.deps.evictor.evictSoonest(isLastResort);
    }
  }

  /** Sees to it that a record of `sizeBytes` can be placed. */
  makeSpace(sizeBytes: number): void {
    let cleanings = 0;
    let freed = 0;
    while (!this.deps.placement.canPlace('write', sizeBytes)) {
      if (cleanings++ < MAX_CLEANINGS && this.deps.cleaner.cleanOne()) continue;
      if (this.isPromised && this.deps.partition.table.lowestFree(sizeBytes) !== 0) return;
      const bytes = this.evict();
      if (bytes === 0) throw this.fullError(sizeBytes);
      freed += bytes;
      if (freed >= sizeBytes) cleanings = freed = 0;
    }
  }

  /**
   * Sees to it that records of `bytes` in all can be placed one after the other, without anything having to go in between.
   * @param largestBytes of one of them
   */
  makeSpaceForAll(bytes: number, largestBytes: number): void {
    const { partition, placement, cap } = this.deps;
    const segmentBytes = partition.table.layout.largestBytes;
    // One segment for all of them might be much larger than what was promised.
    if (this.isPromised && cap.isLimited && partition.table.limit + bytes / PAGE_BYTES < MAX_SEGMENTS) return;
    if (bytes <= segmentBytes) {
      this.makeSpace(bytes);
      return void placement.place('write', bytes);
    }
    // In each segment the next record may just not fit.
    const segments = Math.ceil(bytes / (segmentBytes - largestBytes)) + 1;
    const canPlaceAll = (): boolean =>
      partition.table.limit + segments <= MAX_SEGMENTS && cap.mayOpen(segments * segmentBytes, false);
    let cleanings = 0;
    while (!canPlaceAll()) {
      if (cleanings++ < MAX_CLEANINGS && this.deps.cleaner.cleanOne()) continue;
      if (this.evict() === 0) throw this.fullError(bytes);
    }
  }

  /** Before `asPromised`: sees to it that records of about `bytes` can be written. @param largestBytes of one value among them, at most */
  promise(bytes: number, largestBytes: number): void {
    const { partition, placement, cap, cleaner } = this.deps;
    if (!cap.isLimited) return;
    const { layout } = partition.table;
    const forLargest = layout.sizeBytes(layout.firstOfSize(Math.min(largestBytes, layout.largestBytes)));
    // The last record may open a segment of its own, and cleaning needs all of what is held back for it.
    const neededBytes = bytes + Math.max(forLargest, layout.sizeAtBytes(cap.maxBytes));
    let [cleanings, freed] = [0, 0];
    while (placement.availableBytes('write') < bytes && !cap.mayOpen(neededBytes, false)) {
      if (cleanings++ < MAX_CLEANINGS && cleaner.cleanOne()) continue;
      const ended = this.evict();
      if (ended === 0) throw this.fullError(bytes);
      freed += ended;
      if (freed >= bytes) cleanings = freed = 0;
    }
  }

  /** None of the writes of `work` is refused, and nothing is evicted between them. */
  asPromised<Result>(work: () => Result): Result {
    this.isPromised = true;
    try {
      return work();
    } finally {
      this.isPromised = false;
    }
  }

  private fullError(neededBytes: number): DcacheError {
    const { cap } = this.deps;
    if (!cap.isLimited) return new DcacheError('STORE_FULL', `all ${MAX_SEGMENTS} segments of the store are in use`);
    return new DcacheError(
      'STORE_FULL',
      `the store has no free memory for ${neededBytes} more bytes under its limit of ${cap.maxBytes} bytes ` +
        `(policy ${cap.policy}): raise --max-memory, choose an eviction policy or delete keys`,
    );
  }
}
