/**
 * This module implements active expiry: it finds expired records that no client requests, and the leftovers of a flush.
 * Each segment remembers its earliest expiry time. Segments that are due are scanned in small slices, and then remember
 * the next one, as do the other members in ecc mode (I160). The time is an argument; nothing here has a clock.
 *
 * In ecc mode a segment is verified against its checksum before it is scanned, because a length with a flipped bit
 * could lead anywhere. An acting primary also knows the earliest expiry times of non-local segments. `segmentToFetch`
 * names the one to fetch, and they are skipped until they are local. A large value that is only partly local is deleted
 * piece by piece.
 */
import { sweepDueMs } from '../collections/hash-head.js';
import type { LazyFree } from '../collections/lazy-free.js';
import { type Location, locationAt, offsetOf, segmentOf } from '../segments/layout.js';
import type { LocationCommands, RemoveReason } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { RECORD_COLLECTION_HEAD, RECORD_LAZY_FREE, RecordView } from '../segments/record.js';
import type { SegmentFilter } from '../segments/sealed-queues.js';
import type { Segment } from '../segments/segment.js';
import type { Values } from '../segments/values.js';

const VISIT_COST_BYTES = 16;
const REMOVE_COST_BYTES = 64;
/**
 * A segment with a lazy-free record stays due at this interval, so that any node that receives it from here finds the
 * record too (I26).
 */
const LAZY_FREE_RETRY_MS = 1_000;
/** Overrides do not show expiring fields, so they put off the search of a segment only by this much at a time. */
export const MAX_POSTPONEMENT_MS = 60_000;
/** The most segments that one call puts off. */
const MAX_POSTPONED = 64;

export class Expirer {
  /** The bytes that it has removed. They decay like `Maintenance.recentBytes`. */
  recentBytes = 0;
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly partialDeletes: PartialDeletes;
  private readonly values: Values;
  private readonly lazyFree: LazyFree;
  private readonly view = new RecordView();
  /**
   * The segment being scanned, by number and serial. The number is kept afterwards, and the search continues from
   * there.
   */
  private segmentNumber = 0;
  private segmentSerial = 0;
  /** Live records before this offset do not expire before `soonestMs`. */
  private offset = 0;
  private soonestMs = Infinity;

  constructor(store: PartitionStore, commands: LocationCommands, partialDeletes: PartialDeletes, values: Values) {
    this.commands = commands;
    this.values = values;
    this.lazyFree = values.lazyFree;
    this.store = store;
    this.partialDeletes = partialDeletes;
  }

  get position(): readonly number[] {
    return [this.segmentNumber, this.segmentSerial, this.offset, this.soonestMs];
  }

  restore(position: readonly number[]): void {
    [this.segmentNumber = 0, this.segmentSerial = 0, this.offset = 0, this.soonestMs = Infinity] = position;
    this.store.nothingDueBeforeMs = 0;
  }

  /** Restarts the scan, because the part already scanned may hold something that has now expired. */
  restartScan(): void {
    this.segmentSerial = 0;
  }

  /** Called when a record has got an expiry time in place, which the scan of its segment may have passed. */
  onOverride({ serial }: Segment, expiresAtMs: number): void {
    if (serial === this.segmentSerial) this.soonestMs = Math.min(this.soonestMs, expiresAtMs);
  }

  /** Returns whether `step` may find something. Usually this is known without examining each segment. */
  isDueAt(nowMs: number): boolean {
    return this.lazyFree.isDue || (nowMs >= this.store.nothingDueBeforeMs && this.dueMs <= nowMs);
  }

  /**
   * The time before which no value expires, or Infinity if none ever does. It may be too early until the segment
   * concerned has been scanned.
   */
  get dueMs(): number {
    if (this.lazyFree.isDue) return 0;
    const segment = this.firstDue(({ isRaw }) => isRaw);
    return segment === undefined ? Infinity : this.dueIn(segment);
  }

  /** Returns the accepted segment that is due first, unless none ever is. */
  private firstDue(accepts: SegmentFilter): Segment | undefined {
    const { table, flushedIn } = this.store;
    for (const number of flushedIn) {
      const segment = table.maybe(number);
      if (segment !== undefined && accepts(segment)) return segment;
    }
    return table.soonest.best(-Infinity, accepts);
  }

  /**
   * Returns the number of a non-local segment to fetch, or 0 if there is none. It is one with the rest of a partly
   * deleted value, or else the one that is known to have had an expired value longest at `nowMs`.
   * @param isWorthFetching Returns whether the segment with that number is worth fetching.
   */
  segmentToFetch(nowMs: number, isWorthFetching: (number: number) => boolean): number {
    const { table } = this.store;
    if (table.droppedCount === 0) return 0;
    const pending = this.partialDeletes.segmentToFetch || this.lazyFree.segmentToFetch;
    if (pending !== 0) return pending;
    const accepts: SegmentFilter = ({ state, isRaw, number }) =>
      state === 'sealed' && !isRaw && isWorthFetching(number);
    for (let postponed = 0; postponed < MAX_POSTPONED; postponed++) {
      const first = this.firstDue(accepts);
      if (first === undefined || this.dueIn(first) > nowMs) return 0;
      if (!this.tryPostpone(first, nowMs)) return first.number;
    }
    return 0;
  }

  /** A segment whose TTLs have all been renewed needs no bytes to show that nothing in it has expired (I160 b). */
  private tryPostpone(segment: Segment, nowMs: number): boolean {
    const soonestMs = segment.soonestOverrideMs;
    if (soonestMs === undefined || soonestMs <= nowMs || this.store.flushedIn.has(segment.number)) return false;
    this.store.setDue(segment.number, Math.min(soonestMs, nowMs + MAX_POSTPONEMENT_MS));
    return true;
  }

  /**
   * Scans about `budgetBytes` further, removing what has expired at `nowMs`. Returns the bytes that have become dead.
   */
  step(nowMs: number, budgetBytes: number): number {
    let budget = budgetBytes;
    let freed = budget > 0 ? this.partialDeletes.step() + this.lazyFree.step(budget) : 0;
    while (budget > 0 && nowMs >= this.store.nothingDueBeforeMs) {
      const segment = this.currentSegment() ?? this.findDue(nowMs);
      if (segment === undefined) return freed;
      const view = this.view;
      while (budget > 0 && this.offset < segment.length) {
        const offset = this.offset;
        segment.read(offset, view);
        this.offset += view.sizeBytes;
        budget -= VISIT_COST_BYTES;
        const isFlushed = this.store.isFlushed(view);
        if (view.hasExpiringFields && !isFlushed && segment.isLive(offset)) {
          if (!this.store.isRecordAt(segment, offset, view)) {
            this.segmentSerial = 0;
            return freed;
          }
          budget -= REMOVE_COST_BYTES;
          this.reportIfDue(view, nowMs);
        }
        if ((view.expiresAtMs === 0 && !isFlushed) || !segment.isLive(offset)) continue;
        if (isFlushed || view.expiresAtMs <= nowMs) {
          if (!this.store.isRecordAt(segment, offset, view)) {
            this.segmentSerial = 0;
            return freed;
          }
          if (view.kind === RECORD_LAZY_FREE) {
            this.lazyFree.note(this.store.tagOf(view), view);
            this.soonestMs = Math.min(this.soonestMs, nowMs + LAZY_FREE_RETRY_MS);
            continue;
          }
          const location = locationAt(segment.number, offset);
          const reason = isFlushed ? 'delete' : 'expire';
          const bytes = this.partialDeletes.remove(this.store.tagOf(view), location, view, reason);
          freed += bytes;
          this.recentBytes += bytes;
          // Only this node knows of a delete in progress, so the next primary must find its head again.
          if (segment.isLive(offset)) this.soonestMs = Math.min(this.soonestMs, nowMs + MAX_POSTPONEMENT_MS);
          budget -= REMOVE_COST_BYTES;
        } else if (view.expiresAtMs < this.soonestMs) {
          this.soonestMs = view.expiresAtMs;
        }
      }
      if (this.offset < segment.length) return freed;
      this.commands.setDue(segment.number, this.soonestMs);
      this.store.flushedIn.delete(segment.number);
      this.segmentSerial = 0;
    }
    return freed;
  }

  /** A hash that is due for a sweep keeps its segment due, until the sweep has replaced its first record. */
  private reportIfDue(view: RecordView, nowMs: number): void {
    const dueMs = sweepDueMs(view);
    if (dueMs <= nowMs) this.values.keyEvents?.watch.onSweepDue(view.key());
    this.soonestMs = Math.min(this.soonestMs, dueMs <= nowMs ? nowMs + LAZY_FREE_RETRY_MS : dueMs);
  }

  private dueIn({ number, soonestExpiryMs }: Segment): number {
    return this.store.flushedIn.has(number) ? 0 : soonestExpiryMs;
  }

  private currentSegment(): Segment | undefined {
    if (this.segmentSerial === 0) return undefined;
    const segment = this.store.table.maybe(this.segmentNumber);
    return segment?.serial === this.segmentSerial && segment.isRaw ? segment : undefined;
  }

  /**
   * Returns the next segment that may hold expired records, searching in number order from the last position and
   * wrapping around. The order must not depend on the table's capacity, which differs after a restore.
   */
  private findDue(nowMs: number): Segment | undefined {
    const { limit, soonest } = this.store.table;
    const first = Math.min(this.segmentNumber + 1, limit);
    let hasFlushed = this.partialDeletes.isInProgress;
    for (let step = 0; step < limit; step++) {
      const number = (first + step) % limit;
      const notDue = this.store.flushedIn.size === 0 ? soonest.countBelow(number, -nowMs) : 0;
      if (notDue > 0) {
        step += Math.min(notDue, limit - number) - 1;
        continue;
      }
      const segment = this.store.table.maybe(number);
      hasFlushed ||= segment !== undefined && this.store.flushedIn.has(number);
      if (segment?.isRaw !== true) continue;
      if (this.dueIn(segment) <= nowMs) {
        if (segment.state === 'sealed' && !this.store.isIntact(segment)) continue;
        this.segmentNumber = number;
        this.segmentSerial = segment.serial;
        this.offset = 0;
        this.soonestMs = Infinity;
        return segment;
      }
    }
    this.store.nothingDueBeforeMs = soonest.best(-Infinity, ({ isRaw }) => isRaw)?.soonestExpiryMs ?? Infinity;
    if (!hasFlushed && this.store.liveFrom > 0) this.store.flush(0);
    return undefined;
  }
}

interface PendingDelete {
  /** The location of the head. */
  readonly location: Location;
  /** The serial of the head's segment. Numbers are reused, but serials are not. */
  readonly serial: number;
  readonly reason: RemoveReason;
}

/**
 * Deletes values that may be only partly local, as a large value may be in ecc mode. Such a value is deleted piece by
 * piece. The local fragments go immediately, after which the value no longer exists (`Values.isBroken`). The others go
 * as their segments arrive, and the head goes last because it describes the rest. `segmentToFetch` names the next
 * segment.
 *
 * The deletes in progress are known only here. A head that has been moved, or that another primary has inherited, is
 * found again by expiry or eviction like any other.
 */
export class PartialDeletes {
  private readonly store: PartitionStore;
  private readonly values: Values;
  private readonly view = new RecordView();
  private pending = new Map<Location, PendingDelete>();
  /** The number of the segment that the first partial delete waits for, or 0 if unknown. */
  private awaited = 0;

  constructor(store: PartitionStore, values: Values) {
    this.store = store;
    this.values = values;
  }

  /**
   * Deletes the local parts of the value whose first record is `view` at `location`. Returns the bytes that have become
   * dead.
   */
  remove(tag: number, location: Location, view: RecordView, reason: RemoveReason): number {
    // The remains of a collection are freed by collections/lazy-free.ts.
    const deletesInOneStep = view.kind === RECORD_COLLECTION_HEAD || this.values.isWhole(view);
    if (deletesInOneStep) return this.values.remove(tag, location, view, reason);
    const { serial } = this.store.table.get(segmentOf(location));
    this.pending.set(location, { location, serial, reason });
    return this.values.removeFragments(view, reason);
  }

  /** Continues the deletes in progress as far as their bytes are now local. Returns the bytes that have become dead. */
  step(): number {
    if (this.pending.size === 0 || this.store.table.maybe(this.awaited)?.isRaw === false) return 0;
    const before = this.pending.values();
    this.pending = new Map();
    this.awaited = 0;
    let freed = 0;
    for (const each of before) {
      if (!this.exists(each)) continue;
      if (this.readHead(each)) freed += this.remove(this.store.tagOf(this.view), each.location, this.view, each.reason);
      else this.pending.set(each.location, each);
    }
    return freed;
  }

  get isInProgress(): boolean {
    return this.pending.size > 0;
  }

  /** The number of a non-local segment that a delete in progress needs, or 0 if there is none. */
  get segmentToFetch(): number {
    this.awaited = this.firstMissing();
    return this.awaited;
  }

  private firstMissing(): number {
    for (const first of this.pending.values()) {
      if (this.exists(first)) {
        if (!this.readHead(first)) return segmentOf(first.location);
        return this.values.missingSegment(this.view);
      }
      this.pending.delete(first.location);
    }
    return 0;
  }

  /** Returns whether the head is still at its location. Its bytes may not be available locally. */
  private exists({ location, serial }: PendingDelete): boolean {
    const segment = this.store.table.maybe(segmentOf(location));
    return segment?.serial === serial && segment.isLive(offsetOf(location));
  }

  private readHead({ location }: PendingDelete): boolean {
    if (!this.store.table.get(segmentOf(location)).isRaw) return false;
    this.store.readAt(location, this.view);
    return true;
  }
}
