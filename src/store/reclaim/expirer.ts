/**
 * Active expiry: finds expired records that nobody asks for, and what a flush has left. A segment remembers the soonest expiry in it; segments that are due
 * are read through in small slices and remember the next one. Which time it is, is told; nothing here has a clock.
 *
 * In ecc mode a segment is held against its checksum before it is read: a length that a flipped bit has changed would lead anywhere. A
 * stand-in has the soonest expiries of segments whose bytes are elsewhere as well: `wantedElsewhere` says which of them is to be fetched, and
 * until it is here they are left out. A large value of which a part is elsewhere is ended piece by piece.
 */
import type { LazyFree } from '../hashes/lazy-free.js';
import { type Location, locationAt, offsetOf, segmentOf } from '../segments/layout.js';
import type { RemoveReason } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { RECORD_HASH_HEAD, RECORD_LAZY_FREE, RecordView } from '../segments/record.js';
import type { Segment } from '../segments/segment.js';
import type { Values } from '../segments/values.js';

const LOOK_COST_BYTES = 16;
const REMOVE_COST_BYTES = 64;
/** A segment with remains stays due, so that whoever gets it from here comes upon them as well (I26). */
const REMAINS_AGAIN_MS = 1_000;

export class Expirer {
  private readonly store: PartitionStore;
  private readonly partialDeletes: PartialDeletes;
  private readonly remains: LazyFree;
  private readonly view = new RecordView();
  /** Segment being read, by number and serial. The number stays when it is done: the search goes on from there. */
  private segmentNumber = 0;
  private segmentSerial = 0;
  /** Live records before this offset do not expire before `soonestMs`. */
  private offset = 0;
  private soonestMs = Infinity;

  constructor(store: PartitionStore, partialDeletes: PartialDeletes, remains: LazyFree) {
    this.remains = remains;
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

  /** What has been read through may hold something that is over now. */
  restartFromScratch(): void {
    this.segmentSerial = 0;
  }

  /** Whether `step` may find something. Mostly that is known without a look at each segment. */
  isDueAt(nowMs: number): boolean {
    return this.remains.isDue || (nowMs >= this.store.nothingDueBeforeMs && this.dueMs <= nowMs);
  }

  /** No value is over before; Infinity if none ever is. May be early, until the segment that it lies in has been read. */
  get dueMs(): number {
    if (this.remains.isDue) return 0;
    let soonest = Infinity;
    for (const segment of this.store.table.all()) {
      if (segment.isRaw) soonest = Math.min(soonest, this.dueIn(segment));
    }
    return soonest;
  }

  /**
   * Number of the segment that has longest had something expired at `nowMs`, by what is known of it, and whose bytes are elsewhere; or of
   * one with the rest of a value whose end has begun. 0: none. @param isWorthIt of a segment by its number.
   */
  wantedElsewhere(nowMs: number, isWorthIt: (number: number) => boolean): number {
    const { table } = this.store;
    if (table.droppedCount === 0) return 0;
    const begun = this.partialDeletes.wantedElsewhere || this.remains.wantedElsewhere;
    if (begun !== 0) return begun;
    let soonest = nowMs;
    let wanted = 0;
    for (const segment of table.all()) {
      const dueMs = this.dueIn(segment);
      if (segment.state !== 'sealed' || segment.isRaw || dueMs > soonest) continue;
      if (!isWorthIt(segment.number)) continue;
      soonest = dueMs;
      wanted = segment.number;
    }
    return wanted;
  }

  /** Reads on for about `budgetBytes`, removing what has expired at `nowMs`. Returns the bytes that are dead now. */
  step(nowMs: number, budgetBytes: number): number {
    let budget = budgetBytes;
    let freed = budget > 0 ? this.partialDeletes.step() + this.remains.step(budget) : 0;
    while (budget > 0 && nowMs >= this.store.nothingDueBeforeMs) {
      const segment = this.currentSegment() ?? this.findDue(nowMs);
      if (segment === undefined) return freed;
      const view = this.view;
      while (budget > 0 && this.offset < segment.length) {
        const offset = this.offset;
        view.read(segment.bytes, offset);
        this.offset += view.sizeBytes;
        budget -= LOOK_COST_BYTES;
        const isFlushed = this.store.isFlushed(view);
        if ((view.expiresAtMs === 0 && !isFlushed) || !segment.isLive(offset)) continue;
        if (isFlushed || view.expiresAtMs <= nowMs) {
          if (!this.store.isRecordAt(segment, offset, view)) {
            this.segmentSerial = 0;
            return freed;
          }
          if (view.kind === RECORD_LAZY_FREE) {
            this.remains.note(this.store.tagOf(view), view);
            this.soonestMs = Math.min(this.soonestMs, nowMs + REMAINS_AGAIN_MS);
            continue;
          }
          const location = locationAt(segment.number, offset);
          const reason = isFlushed ? 'delete' : 'expire';
          freed += this.partialDeletes.end(this.store.tagOf(view), location, view, reason);
          budget -= REMOVE_COST_BYTES;
        } else if (view.expiresAtMs < this.soonestMs) {
          this.soonestMs = view.expiresAtMs;
        }
      }
      if (this.offset < segment.length) return freed;
      segment.soonestExpiryMs = this.soonestMs;
      this.store.flushedIn.delete(segment.number);
      this.segmentSerial = 0;
    }
    return freed;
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
   * The next segment in the order of numbers that may hold something expired, from where the search was last and round. The
   * order must not depend on how many numbers the table has room for: that differs after a restore.
   */
  private findDue(nowMs: number): Segment | undefined {
    const { limit } = this.store.table;
    const first = Math.min(this.segmentNumber + 1, limit);
    let soonest = Infinity;
    let hasFlushed = this.partialDeletes.isInProgress;
    for (let step = 0; step < limit; step++) {
      const number = (first + step) % limit;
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
      soonest = Math.min(soonest, segment.soonestExpiryMs);
    }
    this.store.nothingDueBeforeMs = soonest;
    if (!hasFlushed && this.store.liveFrom > 0) this.store.flush(0);
    return undefined;
  }
}

interface Begun {
  /** Of the head. */
  readonly location: Location;
  /** Of the head's segment: numbers come back, serials do not. */
  readonly serial: number;
  readonly reason: RemoveReason;
}

/**
 * Ends values. In ecc mode a large value may be partly elsewhere; then it is ended piece by piece: the fragments that are here at once,
 * which makes it a value that does not exist (`Values.isBroken`), the others as their segments come, and the head last, since it says
 * what there is. `wantedElsewhere` names the next segment.
 *
 * What has been begun is known here only. A head that has been moved, or that another primary has inherited, is found again by expiry or
 * eviction as any other.
 */
export class PartialDeletes {
  private readonly store: PartitionStore;
  private readonly values: Values;
  private readonly view = new RecordView();
  private begun: Begun[] = [];
  /** Number of the segment that the first of them waits for; 0: not known. */
  private awaited = 0;

  constructor(store: PartitionStore, values: Values) {
    this.store = store;
    this.values = values;
  }

  /** Ends the value whose first record is `view` at `location`, as far as it is here. Returns the bytes that are dead now. */
  end(tag: number, location: Location, view: RecordView, reason: RemoveReason): number {
    // What is left of a hash is the business of hashes/lazy-free.ts.
    const endsAtOnce = view.kind === RECORD_HASH_HEAD || this.values.isWhole(view);
    if (endsAtOnce) return this.values.remove(tag, location, view, reason);
    const { serial } = this.store.table.get(segmentOf(location));
    this.begun.push({ location, serial, reason });
    return this.values.removeFragments(view, reason);
  }

  /** Goes on with what has been begun, as far as its bytes are here by now. Returns the bytes that are dead now. */
  step(): number {
    if (this.begun.length === 0 || this.store.table.maybe(this.awaited)?.isRaw === false) return 0;
    const before = this.begun;
    this.begun = [];
    this.awaited = 0;
    let freed = 0;
    for (const each of before) {
      if (!this.isThere(each)) continue;
      if (this.readHead(each)) freed += this.end(this.store.tagOf(this.view), each.location, this.view, each.reason);
      else this.begun.push(each);
    }
    return freed;
  }

  get isInProgress(): boolean {
    return this.begun.length > 0;
  }

  /** Number of a segment that has a part of what has been begun, and whose bytes are elsewhere; 0: none. */
  get wantedElsewhere(): number {
    this.awaited = this.firstMissing();
    return this.awaited;
  }

  private firstMissing(): number {
    while (this.begun[0] !== undefined) {
      const [first] = this.begun;
      if (this.isThere(first)) {
        if (!this.readHead(first)) return segmentOf(first.location);
        return this.values.missingSegment(this.view);
      }
      this.begun.shift();
    }
    return 0;
  }

  /** The head is still where it was. Its bytes may be elsewhere. */
  private isThere({ location, serial }: Begun): boolean {
    const segment = this.store.table.maybe(segmentOf(location));
    return segment?.serial === serial && segment.isLive(offsetOf(location));
  }

  private readHead({ location }: Begun): boolean {
    if (!this.store.table.get(segmentOf(location)).isRaw) return false;
    this.store.readAt(location, this.view);
    return true;
  }
}
