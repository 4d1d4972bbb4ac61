/**
 * This module frees memory under the memory limit by evicting unexpired values.
 *
 * `lru` is CLOCK over the log. Segments are taken in order of age. A record that was touched since it was written moves
 * to the open segment and loses its mark, and any other record is evicted (compare Segcache, NSDI 2021). This costs one
 * bit per record, frees whole segments, and keeps what was read again. A multi-record value is in use while its first
 * record, which every change rewrites, is touched or young; segments with more such records than may be moved are
 * skipped. Collections without a TTL stay in place as long as any sealed segment has something else
 * (persistent-segments.ts). In ecc mode reads are counted, and records that were never read are evicted earlier than
 * others (probation.ts).
 *
 * `ttl` and `volatile-lru` evict the records that ttl-victims.ts chooses.
 *
 * In ecc mode a segment's bytes may not be local, and an acting primary must not evict the newest values merely because
 * only those are. The next segment is therefore chosen among all segments. If it is not local, nothing is evicted,
 * `segmentToFetch` names it, and `evictFrom` empties it once it has been fetched.
 *
 * At an acting primary, a release frees memory only if no other segment remains in its parity shard
 * (`MemoryLimiter.frees`). Other segments are still emptied, but one at a time: the next segment reuses the stripe and adds
 * no shard. While there is such a stripe, other partitions have to free memory. If they cannot (`isLastResort`), the
 * oldest segment whose release does free memory is chosen.
 *
 * Protected keys (I80 a) stay in place under every policy.
 *
 * A fragment whose head is not local is evicted without it. The value then no longer exists, and its other parts are
 * evicted when their segments come up.
 */
import { LIMITS } from '../../../base/limits.js';
import { findHead } from '../collections/bucket-records.js';
import { locationAt, offsetOf, segmentOf, STANDARD_LAYOUT } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import {
  isNumbered,
  RECORD_BUCKET,
  RECORD_COLLECTION,
  RECORD_COLLECTION_HEAD,
  RECORD_HEAD,
  RECORD_LAZY_FREE,
  RecordView,
} from '../segments/record.js';
import type { Segment } from '../segments/segment.js';
import { isColder } from '../segments/segment-table.js';
import type { Values } from '../segments/values.js';
import type { Cleaner } from './cleaner.js';
import type { PartialDeletes } from './expirer.js';
import type { MemoryLimiter } from './memory-limiter.js';
import { PersistentSegments } from './persistent-segments.js';
import { Probation } from './probation.js';
import { TtlVictims } from './ttl-victims.js';

/** The bytes of touched records that one call spares before it evicts the next one anyway. This bounds the pause. */
const MAX_SPARED_BYTES = 256 * 1024;
/** The maximum number of segments that one call skips: twice as many as the largest value fills. */
const MAX_SKIPPED = (2 * LIMITS.maxValueBytes) / STANDARD_LAYOUT.largestBytes;
/** The result, in place of the evicted bytes, for a segment that must be skipped because it is in use. */
const IN_USE = -1;
/** The corresponding result for a segment that holds only collections without a TTL. */
const NOT_EVICTABLE = -2;
/** The corresponding result for a last-resort segment that holds a protected key. */
const PROTECTED = -3;
/** After searching this many such segments, one call leaves each further one at its first protected record. */
const MAX_SEARCHED = 4;
/**
 * Finding that a segment holds only such collections counts as evicting this share of it, so that budgets limit that
 * work too.
 */
const SCANNED_SHARE = 1 / 16;
const NO_NUMBERS: ReadonlySet<number> = new Set();
/** A segment from which `ttl` has evicted values is emptied if they made up at least this share of it. */
const WORTH_EMPTYING_SHARE = 1 / 8;

export interface EvictorDeps {
  readonly partition: PartitionStore;
  readonly commands: LocationCommands;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly cleaner: Cleaner;
  readonly values: Values;
  readonly partialDeletes: PartialDeletes;
}

/** The bytes that were moved instead of evicted, in one call or since a segment was started. */
interface Spared {
  touched: number;
  headless: number;
  kept: number;
  /** The numbers of the segments to leave untouched; undefined once no segment is spared any more. */
  skipped: Set<number> | undefined;
  /** The numbers of the segments that hold protected keys. */
  protectedIn?: Set<number>;
}

export class Evictor {
  readonly persistent: PersistentSegments;
  /** Returns whether a request in progress needs the key. In raft mode it must follow from the log. */
  isKeyProtected: ((key: Uint8Array) => boolean) | undefined;
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: MemoryLimiter;
  private readonly placement: Placement;
  private readonly cleaner: Cleaner;
  private readonly values: Values;
  private readonly partialDeletes: PartialDeletes;
  private readonly probation = new Probation();
  private readonly view = new RecordView();
  private readonly ttl: TtlVictims;
  /** The segment that `lru` is emptying, by number and serial; 0 for none. */
  private segmentNumber = 0;
  private segmentSerial = 0;
  private offset = 0;
  private evictedTotal = 0;

  constructor({ partition, commands, limiter, placement, cleaner, values, partialDeletes }: EvictorDeps) {
    this.store = partition;
    this.persistent = new PersistentSegments(partition.table);
    this.commands = commands;
    this.limiter = limiter;
    this.placement = placement;
    this.cleaner = cleaner;
    this.values = values;
    this.partialDeletes = partialDeletes;
    this.ttl = new TtlVictims(partition, limiter, (view) => this.isEvictable(view) && !this.isProtected(view));
  }

  get position(): readonly number[] {
    return [this.segmentNumber, this.segmentSerial, this.offset, this.ttl.draws];
  }

  restore(position: readonly number[]): void {
    [this.segmentNumber = 0, this.segmentSerial = 0, this.offset = 0, this.ttl.draws = 0] = position;
  }

  /** The number of values evicted since the store was created. */
  get evicted(): number {
    return this.evictedTotal;
  }

  /**
   * Evicts the next cold value. Returns the bytes that have become dead, or 0 if nothing is left to evict or it is not
   * local. Fragments of a value that is still being written are moved instead.
   * @param isLastResort Whether no other partition of this node has anything to evict.
   * @param maxTouched The bytes of touched records to spare before the next one is evicted anyway.
   */
  evictColdest(isLastResort: boolean, maxTouched = MAX_SPARED_BYTES): number {
    const spared: Spared = { touched: 0, headless: 0, kept: 0, skipped: new Set() };
    const openedBefore = this.store.table.opened;
    for (;;) {
      const segment =
        this.currentSegment() ?? this.oldest(isLastResort, spared.skipped ?? spared.protectedIn ?? NO_NUMBERS);
      if (segment === undefined || (spared.skipped?.size ?? 0) > MAX_SKIPPED) {
        if ((spared.skipped?.size ?? 0) === 0) return 0;
        // All values are recently used, but one must be evicted.
        spared.skipped = undefined;
        continue;
      }
      // A release is pending, and this segment may need more moves than are left: the next step takes it.
      if (this.limiter.isReleasing && this.offset === 0 && segment.liveBytes > maxTouched - spared.touched) return 0;
      // Under a node-wide limit, one call moves no more than the log's reserve allows (memory-reserve.ts). The next
      // call continues.
      const maxHeadless = this.limiter.isLimited ? Infinity : segment.length;
      // Records that this call has spared are not spared again, because each round would hold a block until its release
      // is committed.
      const hasWrapped = this.limiter.usesNodeLimit && segment.serial > openedBefore;
      const bytes = this.evictNextIn(segment, spared, hasWrapped ? 0 : maxTouched, maxHeadless);
      if (bytes === NOT_EVICTABLE) return Math.ceil(segment.length * SCANNED_SHARE);
      if (bytes === PROTECTED && (spared.protectedIn ??= new Set()).add(segment.number).size > MAX_SKIPPED) return 0;
      if (bytes === IN_USE || bytes === PROTECTED) {
        spared.skipped?.add(segment.number);
        this.segmentSerial = 0;
        continue;
      }
      if (bytes > 0 || segment.liveBytes > 0) return bytes;
      this.finish(segment);
    }
  }

  /**
   * In ecc mode, evicts the rest of the segment that `evictColdest` has started. Otherwise cleaning would choose it for
   * its dead bytes, and move unread records to a protected segment. Returns the bytes that have become dead.
   * @param freedBytes What this step has evicted so far; a large value may have freed enough.
   */
  finishSegment(freedBytes: number, maxTouched: number): number {
    // The segment may have been started under an earlier policy.
    if (this.limiter.policy !== 'lru') return 0;
    const segment = this.currentSegment();
    if (!this.limiter.usesNodeLimit || freedBytes === 0 || segment === undefined || this.offset === 0) return 0;
    const spared: Spared = { touched: 0, headless: 0, kept: 0, skipped: new Set() };
    let freed = 0;
    while (freedBytes + freed < 2 * segment.length && !this.values.lazyFree.isDue) {
      const bytes = this.evictNextIn(segment, spared, maxTouched, segment.length);
      if (bytes <= 0) break;
      freed += bytes;
    }
    if (segment.liveBytes === 0) this.finish(segment);
    return freed;
  }

  /**
   * Empties segment `number`, which has been fetched for this purpose: evicts its values according to the policy, moves
   * the others, and releases it. Returns the bytes that have become dead.
   */
  evictFrom(number: number): number {
    const segment = this.store.table.maybe(number);
    if (segment?.isCleanable !== true || !this.store.isIntact(segment)) return 0;
    // The policy may have changed during the fetch.
    if (this.limiter.policy === 'noeviction') return 0;
    if (this.limiter.policy !== 'lru') return this.evictExpiringIn(segment);
    this.begin(segment);
    const spared: Spared = { touched: 0, headless: 0, kept: 0, skipped: undefined };
    const maxTouched = Math.min(MAX_SPARED_BYTES, segment.liveBytes / 2);
    let freed = 0;
    let bytes;
    do {
      bytes = this.evictNextIn(segment, spared, maxTouched, Infinity);
      freed += Math.max(0, bytes);
    } while (bytes > 0);
    if (segment.liveBytes === 0) this.finish(segment);
    else if (bytes === NOT_EVICTABLE && freed >= segment.length * WORTH_EMPTYING_SHARE) this.cleaner.empty(number);
    return freed;
  }

  /** Returns the number of the next segment to evict from if it is not local, or 0 if it is local or there is none. */
  segmentToFetch(isLastResort: boolean): number {
    if (this.store.table.droppedCount === 0) return 0;
    switch (this.limiter.policy) {
      case 'noeviction':
        return 0;
      case 'lru': {
        const next = this.currentSegment() ?? this.nextSealed(isLastResort, NO_NUMBERS);
        return next === undefined || next.isRaw ? 0 : next.number;
      }
      case 'ttl':
      case 'volatile-lru':
        return this.ttl.remoteSegment((segment) => this.mayEmpty(segment))?.number ?? 0;
    }
  }

  /** Evicts a value with a TTL. Returns the bytes that have become dead, or 0 if no value has a TTL. */
  evictSoonest(isLastResort: boolean): number {
    const location = this.ttl.next();
    if (location === 0) return 0;
    // Its segment is no longer local, so another value is chosen.
    if (!this.store.isReadable(location)) return this.evictSoonest(isLastResort);
    this.store.readAt(location, this.view);
    const remote = isLastResort ? undefined : this.ttl.remoteSegment();
    if (remote !== undefined && remote.soonestExpiryMs < this.view.expiresAtMs) return 0;
    this.evictedTotal++;
    return this.values.remove(this.store.tagOf(this.view), location, this.view, 'evict');
  }

  /**
   * Evicts the next value of a segment that is being emptied. Returns the bytes that became dead, or 0 if the segment
   * is empty or nothing can be evicted now.
   */
  private evictNextIn(segment: Segment, spared: Spared, maxTouched: number, maxHeadless: number): number {
    while (segment.liveBytes > 0) {
      const offset = this.offset;
      if (offset >= segment.length) {
        this.segmentSerial = 0;
        if (this.isKeyProtected !== undefined && this.persistent.has(segment)) return PROTECTED;
        this.persistent.add(segment);
        return NOT_EVICTABLE;
      }
      const view = this.view;
      view.read(segment.bytes, offset);
      if (!this.store.isRecordAt(segment, offset, view)) {
        this.segmentSerial = 0;
        return 0;
      }
      this.offset += view.sizeBytes;
      if (!segment.isLive(offset)) continue;
      if (this.store.headless.has(locationAt(segment.number, offset))) {
        spared.headless += view.sizeBytes;
        const max = Math.min(this.store.headless.bytes, maxHeadless);
        if (spared.headless > max || !this.cleaner.moveRecord(segment, offset, view)) {
          return this.stopAt(offset);
        }
        continue;
      }
      const isLastResort = this.persistent.has(segment);
      if (!isLastResort && this.isPersistent(view)) {
        const mayMove = spared.touched < maxTouched && this.persistent.takeMove(view.sizeBytes);
        if (mayMove && this.spare(segment, offset, view)) spared.touched += view.sizeBytes;
        continue;
      }
      const isInUse = this.isInUse(segment, offset, view);
      const maySpare = isInUse && spared.touched < maxTouched && this.isWithinDebt;
      if (maySpare && this.spare(segment, offset, view)) {
        spared.touched += view.sizeBytes;
        this.probation.onSpared(view.sizeBytes);
      } else if (maySpare && this.limiter.isReleasing) {
        return this.stopAt(offset);
      } else if (isInUse && this.isPart(view) && spared.skipped !== undefined) {
        return IN_USE;
      } else if (this.isProtected(view)) {
        if (isLastResort && (spared.protectedIn?.size ?? 0) >= MAX_SEARCHED) this.offset = segment.length;
      } else if (this.isEvictable(view)) {
        const bytes = this.evict(segment, offset, view);
        // This is a bucket of a collection whose head has been deleted.
        if (segment.isLive(offset)) this.offset = offset;
        if (!isLastResort && !this.limiter.isLimited) this.persistent.onOtherEvicted(bytes);
        this.probation.onEvicted(bytes);
        return bytes;
      } else {
        spared.kept += view.sizeBytes;
        if (spared.kept > MAX_SPARED_BYTES || !this.cleaner.moveRecord(segment, offset, view))
          return this.stopAt(offset);
      }
    }
    return 0;
  }

  private get isWithinDebt(): boolean {
    const { layout, writtenBytes } = this.store.table;
    return !this.limiter.usesNodeLimit || this.probation.maySpare(layout.sizeAtBytes(writtenBytes));
  }

  private begin(segment: Segment): void {
    this.probation.onStarted(segment);
    this.segmentNumber = segment.number;
    this.segmentSerial = segment.serial;
    this.persistent.startedAt = this.store.table.opened;
    this.offset = 0;
  }

  private finish(segment: Segment): void {
    this.segmentSerial = 0;
    if (this.store.isIntact(segment)) this.commands.release(segment.number);
  }

  /** Evicts the values with a TTL in a segment, and empties the segment if they made up much of it. */
  private evictExpiringIn(segment: Segment): number {
    let [freed, staysDue] = [0, false];
    for (let offset = 0; offset < segment.length; offset += this.view.sizeBytes) {
      this.view.read(segment.bytes, offset);
      staysDue ||= this.view.hasExpiringFields && segment.isLive(offset);
      if (this.view.expiresAtMs === 0 || !segment.isLive(offset)) continue;
      const stays = this.view.kind === RECORD_LAZY_FREE || this.isProtected(this.view);
      staysDue ||= stays;
      if (stays) continue;
      this.evictedTotal++;
      const location = locationAt(segment.number, offset);
      freed += this.partialDeletes.remove(this.store.tagOf(this.view), location, this.view, 'evict');
    }
    if (staysDue) this.ttl.exhausted.add(segment);
    else segment.soonestExpiryMs = Infinity;
    if (freed >= segment.length * WORTH_EMPTYING_SHARE) this.cleaner.empty(segment.number);
    return freed;
  }

  private currentSegment(): Segment | undefined {
    if (this.segmentSerial === 0) return undefined;
    const segment = this.store.table.maybe(this.segmentNumber);
    if (segment?.serial !== this.segmentSerial || !segment.isCleanable) return undefined;
    return this.persistent.has(segment) && this.persistent.startedAt !== this.store.table.opened ? undefined : segment;
  }

  /**
   * Returns the next segment to empty, starting at its beginning, or undefined if there is none or its bytes are not
   * available locally.
   */
  private oldest(isLastResort: boolean, skipped: ReadonlySet<number>): Segment | undefined {
    let oldest = this.nextSealed(isLastResort, skipped);
    // At an acting primary the open segments hold the newest writes, so other segments are evicted first.
    const maySeal = oldest === undefined && skipped.size === 0 && this.store.table.droppedCount === 0;
    if (maySeal && (this.placement.seal('write') || this.placement.seal('move')))
      oldest = this.nextSealed(isLastResort, skipped);
    if (oldest?.isCleanable !== true) return undefined;
    // Nothing is moved out of a damaged segment; the next one is tried.
    if (!this.store.isIntact(oldest)) return this.oldest(isLastResort, skipped);
    this.begin(oldest);
    return oldest;
  }

  private nextSealed(isLastResort: boolean, skipped: ReadonlySet<number>): Segment | undefined {
    const isOther = (segment: Segment): boolean => !this.persistent.has(segment);
    const next = this.nextAmong(isLastResort, (segment) => isOther(segment) && !skipped.has(segment.number));
    if (next !== undefined) return next;
    const hasOthers = (skipped.size > 0 || !isLastResort) && this.oldestSealed(isOther) !== undefined;
    return hasOthers ? undefined : this.nextAmong(isLastResort, ({ number }) => !skipped.has(number));
  }

  private nextAmong(isLastResort: boolean, isCandidate: (segment: Segment) => boolean): Segment | undefined {
    // With a limit of its own, a store evicts only local segments.
    if (this.limiter.isLimited) return this.oldestSealed((segment) => segment.isCleanable && isCandidate(segment));
    const isOnProbation = (segment: Segment): boolean => !segment.isProtected && isCandidate(segment);
    const prefersProbation = this.limiter.usesNodeLimit && this.probation.isNext;
    const oldest = (prefersProbation ? this.oldestSealed(isOnProbation) : undefined) ?? this.oldestSealed(isCandidate);
    if (oldest === undefined || this.mayEmpty(oldest)) return oldest;
    return isLastResort
      ? this.oldestSealed((segment) => isCandidate(segment) && this.limiter.frees(segment.number))
      : undefined;
  }

  /**
   * Returns whether releasing this segment helps, either by freeing memory or by sparing the next segment a new shard.
   */
  private mayEmpty({ number }: Segment): boolean {
    return this.limiter.frees(number) || !this.limiter.isShared(this.store.table.lowestFree(0));
  }

  /**
   * Skips segments that contain only fragments of values still being written. Nothing in them may be evicted, and
   * moving the fragments would make them look new, so one upload would be moved again and again while cold values stay.
   */
  private oldestSealed(isCandidate: (segment: Segment) => boolean): Segment | undefined {
    const beingWritten = this.store.headless.bytesBySegment();
    let oldest: Segment | undefined;
    for (let number = 1; number < this.store.table.limit; number++) {
      const segment = this.store.table.maybe(number);
      if (segment?.state !== 'sealed' || (oldest !== undefined && !this.isBefore(segment, oldest))) continue;
      if (segment.liveBytes > 0 && segment.liveBytes === beingWritten.get(number)) continue;
      if (isCandidate(segment)) oldest = segment;
    }
    return oldest;
  }

  /** A store with its own memory limit orders segments by state that all replicas share. */
  private isBefore(a: Segment, b: Segment): boolean {
    return this.limiter.isLimited ? a.serial < b.serial : isColder(a, b);
  }

  /** Moves a record that is in use out of the segment being emptied. Returns false if there is no space. */
  private spare(segment: Segment, offset: number, view: RecordView): boolean {
    if (this.limiter.usesNodeLimit && !segment.isProtected)
      return this.cleaner.moveRecord(segment, offset, view, 'move', 1);
    return this.cleaner.moveRecord(segment, offset, view, this.limiter.isLimited ? 'move' : 'write');
  }

  /** Returns whether the value was accessed since this record was written, or was moved because of an access. */
  private isInUse(segment: Segment, offset: number, view: RecordView): boolean {
    if (!isNumbered(view.kind)) return segment.isTouched(offset);
    const location = findHead(this.store, view);
    if (location === 0) return false;
    const { table } = this.store;
    const head = table.get(segmentOf(location));
    if (head.isTouched(offsetOf(location))) return true;
    if (!this.isPart(view)) return false;
    // The first record has passed probation, and the others follow it.
    if (this.limiter.usesNodeLimit && head.isProtected && !segment.isProtected) return true;
    // The head is closer to the newest segment than to this one.
    if (this.limiter.isLimited) return 2 * head.serial > segment.serial + table.opened;
    return 2 * head.usedAt > segment.usedAt + table.pool.openings;
  }

  /** Returns whether the record is one of many that are kept or evicted together. */
  private isPart({ kind }: RecordView): boolean {
    return isNumbered(kind) && (!this.limiter.isLimited || this.limiter.keepsLarge);
  }

  /**
   * Stops because nothing can be evicted now. The next call resumes at the same record, which is live and was not
   * moved.
   */
  private stopAt(offset: number): number {
    this.offset = offset;
    return 0;
  }

  /**
   * Returns whether the value that the record in `view` belongs to can be evicted through that record. A head must wait
   * for its fragments. A hash is evicted as a whole, because missing fields would be indistinguishable from fields that
   * it never had. A lazy-free record is removed after its buckets.
   */
  private isEvictable(view: RecordView): boolean {
    if (view.kind === RECORD_BUCKET) return findHead(this.store, view) !== 0 || this.store.unsettled === 0;
    return view.kind === RECORD_HEAD ? this.values.isWhole(view) : view.kind !== RECORD_LAZY_FREE;
  }

  private isProtected(view: RecordView): boolean {
    const { isKeyProtected, store } = this;
    if (isKeyProtected === undefined || view.kind === RECORD_LAZY_FREE) return false;
    if (!isNumbered(view.kind)) return !store.isFlushed(view) && isKeyProtected(view.key());
    return findHead(store, view) !== 0 && isKeyProtected(store.found.key());
  }

  /** Returns whether the record in `view` belongs to a collection without a TTL. */
  private isPersistent(view: RecordView): boolean {
    if (!this.limiter.supportsCollections) return false;
    if (view.kind === RECORD_BUCKET) return findHead(this.store, view) !== 0 && this.store.found.expiresAtMs === 0;
    const isCollection = view.kind === RECORD_COLLECTION || view.kind === RECORD_COLLECTION_HEAD;
    return isCollection && view.expiresAtMs === 0 && !this.store.isFlushed(view);
  }

  private evict(segment: Segment, offset: number, view: RecordView): number {
    const location = locationAt(segment.number, offset);
    this.evictedTotal++;
    if (!isNumbered(view.kind)) return this.values.remove(this.store.tagOf(view), location, view, 'evict');
    const head = findHead(this.store, view);
    if (head === 0) {
      const { sizeBytes } = view;
      this.values.removeFragment(this.store.tagOf(view), location, sizeBytes, 'evict');
      return sizeBytes;
    }
    this.store.readAt(head, view);
    return this.partialDeletes.remove(this.store.tagOf(view), head, view, 'evict');
  }
}
