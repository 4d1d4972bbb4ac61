/**
 * This module frees memory by evicting unexpired values. An order (orders/) chooses the victims, and this module removes
 * them, as in Segcache (NSDI 2021).
 *
 * `lru` and `volatile-lru` empty whole segments: a record that is in use moves to an open segment, and any other is
 * evicted. A segment is skipped if a large value in it is in use and cannot be moved now. Exempt keys and protected keys
 * (I80 a) stay in place. `ttl` evicts single values, and so does `volatile-lru` if no sealed segment has one with a TTL.
 *
 * If the next segment is not local, nothing is evicted: `segmentToFetch` names it, and `evictFrom` empties it once it has
 * been fetched.
 *
 * `lru` evicts a fragment whose head is not local without it. The value then no longer exists, and its other parts are
 * evicted when their segments come up.
 */
import { findHead } from '../collections/bucket-records.js';
import { locationAt, segmentOf, STANDARD_LAYOUT } from '../segments/layout.js';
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
import type { Values } from '../segments/values.js';
import type { Cleaner } from './cleaner.js';
import { tracksReads } from './eviction-policy.js';
import type { PartialDeletes } from './expirer.js';
import type { MemoryLimiter } from './memory-limiter.js';
import { ClockOrder, SAMPLED_RECENCY } from '../../old-formats/eviction-orders.js';
import { S3FifoOrder } from './orders/s3-fifo.js';
import type { SegmentOrder } from './orders/segment-order.js';
import { SoonestExpiryOrder } from './orders/soonest-expiry.js';
import { type Exemption, ExemptSegments } from './exempt-segments.js';
import { StripeWaits } from './stripe-waits.js';
import { MAX_SURVIVOR_SHARE } from './survivors.js';
import { VictimSegments } from './victim-segments.js';

/** The most bytes of records that cannot be evicted yet which one call moves. */
const MAX_KEPT_BYTES = 256 * 1024;
/** One call skips at most twice as many segments as the largest value fills. */
const SKIPPED_PER_VALUE_BYTE = 2 / STANDARD_LAYOUT.largestBytes;
/** A step keeps at most this many segments in place, because each is verified first. */
const MAX_KEPT_PER_STEP = 16;
/** After searching this many protected segments, one call leaves each further one at its first protected record. */
const MAX_SEARCHED = 4;
/**
 * Finding that a segment holds only exempt keys counts as evicting this share of it, so that budgets limit that
 * work too.
 */
const SCANNED_SHARE = 1 / 16;
const NO_NUMBERS: ReadonlySet<number> = new Set();
/** A segment from which `ttl` has evicted values is emptied if they made up at least this share of it. */
const WORTH_EMPTYING_SHARE = 1 / 8;
/** A segment that is evicted for the sake of its stripe is younger than the next victim by at most this share. */
const MAX_EARLY_SHARE = 1 / 6;
/** The most segments of one value that get an eviction notice. The other primaries keep no more notices (I147 h). */
const MAX_ANNOUNCED = 128;

export interface EvictorDeps {
  readonly partition: PartitionStore;
  readonly commands: LocationCommands;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly cleaner: Cleaner;
  readonly values: Values;
  readonly partialDeletes: PartialDeletes;
}

/** Why a segment stays: a large value in it is in use, it holds only exempt keys, or even as a last resort a protected one. */
type SegmentKept = 'in-use' | 'exempt' | 'protected';

/** The bytes that were moved instead of evicted, in one call or since a segment was started. */
interface Spared {
  touched: number;
  /** At this many bytes the call stops if it `mayPause`, and otherwise evicts a record although it is in use. */
  readonly maxTouched: number;
  readonly mayPause: boolean;
  headless: number;
  kept: number;
  /** Segments with a higher serial hold what this call has moved. */
  readonly openedBefore: number;
  /** The numbers of the segments to leave untouched; undefined once no segment is spared any more. */
  skipped: Set<number> | undefined;
  /** The numbers of the segments that hold protected keys. */
  protectedIn?: Set<number>;
}

export class Evictor {
  readonly exempt: ExemptSegments;
  readonly s3Fifo: S3FifoOrder;
  readonly waits: StripeWaits;
  /** The bytes of all records that were moved instead of evicted. Read-only for other classes. */
  sparedBytes = 0;
  /** The bytes of all segments that were protected in place instead. Read-only for other classes. */
  keptInPlaceBytes = 0;
  /** The segments that were emptied and wait for their stripes. Maintenance takes them, and tells the other primaries. */
  readonly waitingNumbers: number[] = [];
  /** Returns whether a request in progress needs the key. In raft mode it must follow from the log. */
  isKeyProtected: ((key: Uint8Array) => boolean) | undefined;
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: MemoryLimiter;
  private readonly placement: Placement;
  private readonly cleaner: Cleaner;
  private readonly values: Values;
  private readonly partialDeletes: PartialDeletes;
  private readonly victims: VictimSegments;
  private readonly clock: ClockOrder;
  private readonly view = new RecordView();
  private readonly ttl: SoonestExpiryOrder;
  /** The segment that is being emptied, by number and serial; 0 for none. */
  private segmentNumber = 0;
  private segmentSerial = 0;
  private offset = 0;
  private movedAtStart = 0;
  private evictedTotal = 0;

  constructor({ partition, commands, limiter, placement, cleaner, values, partialDeletes }: EvictorDeps) {
    this.store = partition;
    this.exempt = new ExemptSegments(partition.table);
    this.waits = new StripeWaits(partition.table, limiter);
    this.commands = commands;
    this.limiter = limiter;
    this.placement = placement;
    this.cleaner = cleaner;
    this.values = values;
    this.partialDeletes = partialDeletes;
    this.victims = new VictimSegments(partition, limiter, this.exempt);
    this.s3Fifo = new S3FifoOrder(partition, {
      bytes: () => (limiter.policy === 'lru' ? partition.table.liveBytes : values.expiringBytes),
      coldest: this.victims.coldest,
    });
    this.clock = new ClockOrder(partition, limiter);
    this.ttl = new SoonestExpiryOrder(
      partition,
      this.commands,
      limiter,
      (view) => this.isEvictable(view) && !this.isProtected(view),
    );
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

  get exemption(): Exemption {
    const { policy, formats, evictsCollections } = this.limiter;
    if (policy !== 'lru') return 'persistent';
    return formats.supportsCollections && !evictsCollections ? 'collections' : 'none';
  }

  /** See `VictimSegments.coldestAt`. It is 0 under a policy that does not follow use. */
  get coldestAt(): number {
    this.adoptRules();
    return tracksReads(this.limiter.policy) ? this.victims.coldestAt : 0;
  }

  /** Called when a record has got a TTL in place, so that its segment may have something to evict again. */
  onTtlAdded(segment: Segment): void {
    this.exempt.delete(segment);
    this.ttl.exhausted.delete(segment);
    if (segment.serial === this.segmentSerial) this.offset = 0;
  }

  /** Forgets what was found under other rules. */
  adoptRules(): void {
    if (this.order !== this.s3Fifo || this.exempt.exemption === this.exemption) return;
    this.exempt.exemption = this.exemption;
    this.exempt.restore([]);
    this.segmentSerial = 0;
  }

  /**
   * Evicts the next value that the policy allows. Returns the bytes that have become dead, or 0 if nothing is left to
   * evict or it is not local.
   * @param isLastResort Whether no other partition of this node has anything to evict.
   * @param stepBytes The most bytes to move, if a later step can continue.
   */
  evictNext(isLastResort: boolean, stepBytes?: number): number {
    const bytes = this.victimKind() === 'segments' ? this.evictColdest(isLastResort, stepBytes) : 0;
    // That may have emptied the last sealed segment with a TTL, without evicting anything.
    return bytes === 0 && this.victimKind() === 'values' ? this.evictSoonest(isLastResort) : bytes;
  }

  private get order(): SegmentOrder {
    return this.limiter.formats.followsUse ? this.s3Fifo : this.clock;
  }

  private victimKind(): 'none' | 'segments' | 'values' {
    this.adoptRules();
    switch (this.limiter.policy) {
      case 'noeviction':
        return 'none';
      case 'lru':
        return 'segments';
      case 'ttl':
        return 'values';
      case 'volatile-lru':
        if (this.order !== this.s3Fifo) return 'values';
        return this.currentSegment() !== undefined || this.victims.hasEligible(this.order) ? 'segments' : 'values';
    }
  }

  private newSpared(skipped: Spared['skipped'], stepBytes: number | undefined): Spared {
    const [maxTouched, mayPause] = [stepBytes ?? this.order.maxSparedBytes, stepBytes !== undefined];
    return { touched: 0, maxTouched, mayPause, headless: 0, kept: 0, openedBefore: this.store.table.opened, skipped };
  }

  private evictColdest(isLastResort: boolean, stepBytes?: number): number {
    const spared = this.newSpared(new Set(), stepBytes);
    const maxSkipped = SKIPPED_PER_VALUE_BYTE * this.limiter.maxValueBytes;
    for (let keptInPlace = 0; ;) {
      const segment =
        this.currentSegment() ?? this.oldest(isLastResort, spared.skipped ?? spared.protectedIn ?? NO_NUMBERS);
      if (segment === undefined || (spared.skipped?.size ?? 0) > maxSkipped) {
        if ((spared.skipped?.size ?? 0) === 0) return 0;
        // All values are recently used, but one must be evicted.
        spared.skipped = undefined;
        continue;
      }
      if (this.offset === 0 && keptInPlace < maxSkipped && this.tryKeepInPlace(segment)) {
        if (++keptInPlace >= MAX_KEPT_PER_STEP && spared.mayPause) return 0;
        continue;
      }
      // Another partition may now have the coldest values.
      if (keptInPlace > 0 && spared.mayPause) return 0;
      // A release is pending or the step has moved records, and this segment may need more moves than are left.
      const leftBytes = spared.maxTouched - spared.touched;
      const mayWait = this.limiter.isReleasing || (spared.mayPause && leftBytes < this.store.table.nextSegmentBytes);
      if (mayWait && this.offset === 0 && segment.liveBytes > leftBytes) return 0;
      const bytes = this.evictNextIn(segment, spared, this.limiter.maxHeadlessMoves(segment.length));
      if (bytes === 'exempt') return Math.ceil(segment.length * SCANNED_SHARE);
      if (bytes === 'protected' && (spared.protectedIn ??= new Set()).add(segment.number).size > maxSkipped) return 0;
      if (bytes === 'in-use' || bytes === 'protected') {
        spared.skipped?.add(segment.number);
        this.segmentSerial = 0;
        continue;
      }
      if (bytes > 0 || segment.liveBytes > 0) return bytes;
      this.finish(segment);
    }
  }

  private tryKeepInPlace(segment: Segment): boolean {
    if (this.exempt.has(segment) || this.order.tryKeepInPlace?.(segment) !== true) return false;
    this.segmentSerial = 0;
    this.keptInPlaceBytes += segment.length;
    this.waits.onSurvived(segment.length);
    if (this.limiter.usesNodeLimit) this.store.table.unreportedAges.add(segment.number);
    return true;
  }

  /**
   * Evicts the rest of the segment that `evictNext` has started, if the order asks for that. Returns the bytes that have
   * become dead.
   * @param freedBytes What this step has evicted so far; a large value may have freed enough.
   */
  finishSegment(freedBytes: number, stepBytes?: number): number {
    // The segment may have been started under an earlier policy.
    if (freedBytes === 0 || !this.order.emptiesAtOnce || this.victimKind() !== 'segments') return 0;
    const segment = this.currentSegment();
    if (segment === undefined || this.offset === 0) return 0;
    const spared = this.newSpared(new Set(), stepBytes);
    let freed = 0;
    while (freedBytes + freed < 2 * segment.length && !this.values.lazyFree.isDue) {
      const bytes = this.evictNextIn(segment, spared, segment.length);
      if (typeof bytes !== 'number' || bytes === 0) break;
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
    const kind = this.victimKind();
    if (kind !== 'segments') return kind === 'values' ? this.evictExpiringIn(segment) : 0;
    this.begin(segment);
    const spared = this.newSpared(undefined, segment.length);
    const evictNext = (): number | SegmentKept => this.evictNextIn(segment, spared, Infinity);
    let [freed, bytes] = [0, evictNext()];
    for (; typeof bytes === 'number' && bytes > 0; bytes = evictNext()) {
      freed += bytes;
      // The heads in one segment may stand for far more memory than is needed.
      if (freed >= 2 * segment.length && this.exemption === 'persistent') break;
    }
    if (segment.liveBytes === 0) this.finish(segment);
    else if (bytes === 'exempt' && freed >= segment.length * WORTH_EMPTYING_SHARE) this.cleaner.empty(number);
    return freed;
  }

  /** Empties a segment like `evictFrom`, provided that its turn is near and few of its records are in use (I147 h). */
  evictEarly(segment: Segment): void {
    const { table } = this.store;
    if (table.maybe(segment.number) !== segment || segment.liveBytes === 0 || this.victimKind() !== 'segments') return;
    if (segment.touchedShare >= MAX_SURVIVOR_SHARE || this.exempt.has(segment) || !this.waits.mayWait(segment)) return;
    const next = this.victims.next(this.order, false, NO_NUMBERS);
    if (next?.head !== segment.head || this.exempt.has(next)) return;
    if (segment.rank - next.rank <= MAX_EARLY_SHARE * (table.clock.openings - next.rank))
      this.evictFrom(segment.number);
  }

  /** Returns the number of the next segment to evict from if it is not local, or 0 if it is local or there is none. */
  segmentToFetch(isLastResort: boolean): number {
    if (this.store.table.droppedCount === 0) return 0;
    switch (this.victimKind()) {
      case 'none':
        return 0;
      case 'segments': {
        const next = this.currentSegment() ?? this.victims.next(this.order, isLastResort, NO_NUMBERS);
        return next === undefined || next.isRaw ? 0 : next.number;
      }
      case 'values':
        return this.ttl.remoteSegment(this.victims.mayEmpty)?.number ?? 0;
    }
  }

  /** Evicts a value with a TTL. Returns the bytes that have become dead, or 0 if no value has a TTL. */
  private evictSoonest(isLastResort: boolean): number {
    const isFrozen = this.order === this.clock && this.limiter.policy === 'volatile-lru';
    const location = this.ttl.next(isFrozen ? SAMPLED_RECENCY : undefined);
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
  private evictNextIn(segment: Segment, spared: Spared, maxHeadless: number): number | SegmentKept {
    const { order, exemption } = this;
    while (segment.liveBytes > 0) {
      const offset = this.offset;
      if (offset >= segment.length) {
        this.segmentSerial = 0;
        if (this.isKeyProtected !== undefined && this.exempt.has(segment)) return 'protected';
        this.exempt.add(segment);
        // With its exact expiry time, the segment leaves the queue of those that have a TTL.
        if (exemption === 'persistent' && this.store.isIntact(segment)) this.ttl.soonestIn(segment);
        return 'exempt';
      }
      const view = this.view;
      segment.read(offset, view);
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
      if (exemption === 'persistent' && this.mayLackTtl(view)) continue;
      const isLastResort = this.exempt.has(segment);
      const hasBudget = spared.touched < spared.maxTouched;
      if (exemption === 'collections' && !isLastResort && this.isPersistentCollection(view)) {
        const mayMove = hasBudget && this.exempt.takeMove(view.sizeBytes);
        if (mayMove && this.spare(segment, offset, view)) spared.touched += view.sizeBytes;
        continue;
      }
      const isInUse = order.isInUse(segment, offset, view);
      const maySpare = isInUse && order.maySpare(segment.serial > spared.openedBefore);
      if (maySpare && hasBudget && this.spare(segment, offset, view)) {
        spared.touched += view.sizeBytes;
        order.onSpared?.(view.sizeBytes);
      } else if (maySpare && (hasBudget ? this.limiter.isReleasing : spared.mayPause)) {
        return this.stopAt(offset);
      } else if (isInUse && order.isPart(view) && spared.skipped !== undefined) {
        return 'in-use';
      } else if (this.isProtected(view)) {
        if (isLastResort && (spared.protectedIn?.size ?? 0) >= MAX_SEARCHED) this.offset = segment.length;
      } else if (this.isEvictable(view)) {
        const bytes = this.evict(segment, offset, view);
        // This is a bucket of a collection whose head has been deleted.
        if (segment.isLive(offset)) this.offset = offset;
        if (!isLastResort && order === this.s3Fifo) this.exempt.onOtherEvicted(bytes);
        this.waits.onEvicted(bytes);
        order.onEvicted?.(bytes);
        return bytes;
      } else if (exemption === 'persistent' && view.kind === RECORD_HEAD) {
        // Its fragments show no TTL, so their segments would never come up.
        this.evictedTotal++;
        const bytes = this.values.valueBytes(view);
        this.partialDeletes.remove(this.store.tagOf(view), locationAt(segment.number, offset), view, 'evict');
        order.onEvicted?.(bytes);
        return bytes;
      } else {
        spared.kept += view.sizeBytes;
        if (spared.kept > MAX_KEPT_BYTES || !this.cleaner.moveRecord(segment, offset, view)) return this.stopAt(offset);
      }
    }
    return 0;
  }

  private begin(segment: Segment): void {
    this.segmentNumber = segment.number;
    this.segmentSerial = segment.serial;
    this.exempt.openedAtStart = this.store.table.opened;
    this.movedAtStart = this.cleaner.movedBytes;
    this.offset = 0;
  }

  private finish(segment: Segment): void {
    this.segmentSerial = 0;
    const movedBytes = this.cleaner.movedBytes - this.movedAtStart;
    this.waits.onSurvived(Math.min(movedBytes, segment.length));
    if (this.waits.mayWait(segment)) {
      this.waitingNumbers.push(segment.number);
      if (movedBytes > 0) this.placement.onSurvivorsMoved();
    } else if (this.store.isIntact(segment)) this.commands.release(segment.number);
  }

  /** Evicts the values with a TTL in a segment, and empties the segment if they made up much of it. */
  private evictExpiringIn(segment: Segment): number {
    let [freed, staysDue] = [0, false];
    for (let offset = 0; offset < segment.length; offset += this.view.sizeBytes) {
      segment.read(offset, this.view);
      staysDue ||= this.view.hasExpiringFields && segment.isLive(offset);
      if (this.view.expiresAtMs === 0 || !segment.isLive(offset)) continue;
      const stays = this.view.kind === RECORD_LAZY_FREE || this.isProtected(this.view);
      staysDue ||= stays;
      if (stays) continue;
      this.evictedTotal++;
      const location = locationAt(segment.number, offset);
      freed += this.partialDeletes.remove(this.store.tagOf(this.view), location, this.view, 'evict');
      staysDue ||= segment.isLive(offset);
    }
    if (staysDue) this.ttl.exhausted.add(segment);
    else this.commands.setDue(segment.number, Infinity);
    if (freed >= segment.length * WORTH_EMPTYING_SHARE) this.cleaner.empty(segment.number);
    return freed;
  }

  private currentSegment(): Segment | undefined {
    if (this.segmentSerial === 0) return undefined;
    const segment = this.store.table.maybe(this.segmentNumber);
    if (segment?.serial !== this.segmentSerial || !segment.isCleanable) return undefined;
    return this.exempt.has(segment) && this.exempt.openedAtStart !== this.store.table.opened ? undefined : segment;
  }

  /**
   * Returns the next segment to empty, starting at its beginning, or undefined if there is none or its bytes are not
   * available locally.
   */
  private oldest(isLastResort: boolean, skipped: ReadonlySet<number>): Segment | undefined {
    let oldest = this.victims.next(this.order, isLastResort, skipped);
    // At an acting primary the open segments hold the newest writes, so other segments are evicted first.
    const maySeal = oldest === undefined && skipped.size === 0 && this.store.table.droppedCount === 0;
    if (maySeal && this.limiter.policy === 'lru' && (this.placement.seal('write') || this.placement.seal('move')))
      oldest = this.victims.next(this.order, isLastResort, skipped);
    if (oldest?.isCleanable !== true) return undefined;
    // Nothing is moved out of a damaged segment; the next one is tried.
    if (!this.store.isIntact(oldest)) return this.oldest(isLastResort, skipped);
    this.begin(oldest);
    return oldest;
  }

  /** Moves a record that stays out of the segment being emptied. Returns false if there is no space. */
  private spare(segment: Segment, offset: number, view: RecordView): boolean {
    const hasMoved = this.cleaner.moveRecord(segment, offset, view, this.order.renewalOf?.(segment, offset));
    if (hasMoved) this.sparedBytes += view.sizeBytes;
    return hasMoved;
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

  /** Returns whether the record in `view` may belong to a key without a TTL. */
  private mayLackTtl(view: RecordView): boolean {
    const { store } = this;
    if (!isNumbered(view.kind)) return view.expiresAtMs === 0 && view.kind !== RECORD_LAZY_FREE;
    return findHead(store, view) === 0 ? store.unsettled !== 0 : store.found.expiresAtMs === 0;
  }

  /** Returns whether the record in `view` belongs to a collection without a TTL. */
  private isPersistentCollection(view: RecordView): boolean {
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
      const { sizeBytes, version } = view;
      this.values.removeFragment({ tag: this.store.tagOf(view), location, sizeBytes, version }, 'evict');
      return sizeBytes;
    }
    this.store.readAt(head, view);
    const bytes = this.partialDeletes.remove(this.store.tagOf(view), head, view, 'evict');
    if (bytes > segment.length && this.waits.mayWait(segment)) this.announceOthers(segment);
    return bytes;
  }

  /** Queues eviction notices for the other segments that the eviction of a large value has emptied. */
  private announceOthers(current: Segment): void {
    const { refs } = this.values;
    for (let i = 0; i < Math.min(refs.count, MAX_ANNOUNCED); i++) {
      const segment = this.store.table.maybe(segmentOf(refs.location(i)));
      if (segment === current || segment?.state !== 'sealed' || segment.liveBytes > 0) continue;
      if (this.waitingNumbers.at(-1) !== segment.number) this.waitingNumbers.push(segment.number);
    }
  }
}
