/**
 * This module defines the order of `lru` and `volatile-lru`. It follows S3-FIFO (Yang et al., "FIFO queues are all you
 * need for cache eviction", SOSP 2023): most keys that are not used soon after their creation are never used, so they
 * should leave early.
 *
 * The two heads of the log make two queues. Segments of the write head are on probation; segments of the move head are
 * protected, and age more slowly (`Segment.rank`), by a factor that adapts to the workload (protection.ts). The segment
 * with the lowest rank is emptied:
 *
 *   segment        record without uses   record with uses
 *   on probation   evicted               moves to a protected segment, keeps its age, and pays one use
 *   protected      evicted               moves to a protected segment, is renewed, and pays one use
 *
 * A key that returns while the ghost queue remembers it starts with uses (key-use.ts). The other records of a large value
 * follow its first one, and a segment that holds nothing else changes its queue or age in place. Ranks follow from
 * the logged commands and from reports of such changes, so all members agree on which partition is coldest.
 *
 * Replicas in raft mode decide by this order, so it is part of the log format.
 */
import { findHead } from '../../collections/bucket-records.js';
import { offsetOf, segmentOf, STANDARD_LAYOUT } from '../../segments/layout.js';
import type { PartitionStore } from '../../segments/partition-store.js';
import { isHead, isNumbered, RECORD_FRAGMENT, RecordView } from '../../segments/record.js';
import type { SegmentFilter } from '../../segments/sealed-queues.js';
import type { Segment } from '../../segments/segment.js';
import type { SegmentOrder } from './segment-order.js';

/** In the long run, at most this many bytes are moved for each byte that is evicted. */
const MOVED_PER_EVICTED = 3;
/** Moves may run ahead of evictions by this many segments. */
const MAX_DEBT_SEGMENTS = 3;
/** From this debt on, a segment that repays it is preferred, so that a long run of hot segments loses nothing. */
const REPAID_DEBT_SEGMENTS = 1 / 2;
/** Such a segment has at most this share of used records, and at least this share of the age of the coldest segment. */
const MAX_USED_SHARE = 2 / 3;
const MIN_AGE_SHARE = 1 / 4;
/** Probation keeps at least this share of the evictable data, so that new keys have time to be used. */
const MIN_PROBATION_SHARE = 1 / 4;
/**
 * A protected segment stays until the store has opened this share of its segments anew. Its age is an average, so under
 * a short protection it could be due at once, and its renewed records would pay all their uses in a row.
 */
const MIN_STAY_SHARE = 1 / 2;
/** A segment with more fragments is not kept in place, which bounds the lookups for it. */
const MAX_KEPT_FRAGMENTS = 32;

/** What the policy may evict. */
export interface EvictionScope {
  readonly bytes: () => number;
  /** Returns the accepted segment with the lowest rank. */
  readonly coldest: (accepts: SegmentFilter) => Segment | undefined;
}

export class S3FifoOrder implements SegmentOrder {
  readonly maxSparedBytes = MAX_DEBT_SEGMENTS * STANDARD_LAYOUT.largestBytes;
  /** Otherwise cleaning would choose the segment for its dead bytes, and move unused records to a protected one. */
  readonly emptiesAtOnce = true;
  /** Bytes that were moved and that no eviction has paid for yet. Never negative. */
  debtBytes = 0;
  private readonly store: PartitionStore;
  private readonly scope: EvictionScope;
  private readonly view = new RecordView();

  constructor(store: PartitionStore, scope: EvictionScope) {
    this.store = store;
    this.scope = scope;
  }

  next(isCandidate: SegmentFilter): Segment | undefined {
    const { scope } = this;
    const { sealed, clock, nextSegmentBytes, opened, count } = this.store.table;
    const lastDueSerial = this.store.formats.adaptsProtection ? opened - MIN_STAY_SHARE * count : Infinity;
    const minSegments = Math.floor((MIN_PROBATION_SHARE * scope.bytes()) / nextSegmentBytes);
    const isDue: SegmentFilter = (segment) =>
      isCandidate(segment) &&
      (segment.isProtected ? segment.serial <= lastDueSerial : sealed.countFrom(segment) >= minSegments);
    const coldest = scope.coldest(isDue) ?? scope.coldest(isCandidate);
    if (coldest === undefined || this.debtSegments < REPAID_DEBT_SEGMENTS) return coldest;
    const cheap = scope.coldest((segment) => segment.touchedShare <= MAX_USED_SHARE && isDue(segment));
    const minAge = MIN_AGE_SHARE * (clock.openings - coldest.rank);
    return cheap !== undefined && clock.openings - cheap.rank >= minAge ? cheap : coldest;
  }

  isInUse(segment: Segment, offset: number, view: RecordView): boolean {
    if (!isNumbered(view.kind)) return segment.isTouched(offset);
    // The uses of a first record are known even if its bytes are not local.
    const location = findHead(this.store, view) || this.store.unsettled;
    if (location === 0) return false;
    const { table } = this.store;
    const head = table.get(segmentOf(location));
    if (head.isTouched(offsetOf(location))) return true;
    // The first record has passed probation, or is closer to the newest segment than to this one.
    return (head.isProtected && !segment.isProtected) || 2 * head.usedAt > segment.usedAt + table.clock.openings;
  }

  isPart({ kind }: RecordView): boolean {
    return isNumbered(kind) || isHead(kind);
  }

  /**
   * The debt allows only a few segments to move for each eviction, so larger values that are in use would pile up on
   * probation and displace the new ones. First records still move, which tells other members that the value is protected.
   */
  tryKeepInPlace(segment: Segment): boolean {
    const { store, view } = this;
    if (!store.formats.adaptsProtection || segment.liveBytes === 0 || segment.liveBytes < segment.length) return false;
    // It has just been renewed, so the store has nothing colder, and renewing it again would change nothing.
    if (segment.isProtected && segment.usedAt >= store.table.clock.openings) return false;
    for (let offset = 0, count = 0; offset < segment.length; offset += view.sizeBytes) {
      segment.read(offset, view);
      if (++count > MAX_KEPT_FRAGMENTS || !store.isRecordAt(segment, offset, view)) return false;
      if (view.kind !== RECORD_FRAGMENT || !this.isInUse(segment, offset, view)) return false;
    }
    store.table.setAge(segment, 'move', segment.isProtected ? store.table.clock.openings : segment.usedAt);
    return true;
  }

  /** No record is moved twice in one eviction, because each round may hold a block until its release is committed. */
  maySpare(wasSpared: boolean): boolean {
    return !wasSpared && this.debtSegments < MAX_DEBT_SEGMENTS;
  }

  renewalOf(segment: Segment, offset: number): number | undefined {
    return segment.isProtected ? segment.usesOf(offset) : undefined;
  }

  onSpared(bytes: number): void {
    this.debtBytes += bytes;
  }

  onEvicted(bytes: number): void {
    this.debtBytes = Math.max(0, this.debtBytes - MOVED_PER_EVICTED * bytes);
  }

  /** The debt, in segments of the size that the store currently opens. */
  private get debtSegments(): number {
    return this.debtBytes / this.store.table.nextSegmentBytes;
  }
}
