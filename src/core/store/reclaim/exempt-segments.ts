/**
 * This module tracks the sealed segments in which eviction has found only exempt or locked keys. `lru` evicts from them
 * when no other segment is left (victim-segments.ts).
 *
 * In ecc mode, other members regard a partition with an old segment as cold and ask it to evict first. `lru` therefore moves
 * such records to the newest segment after all, in proportion to other evictions, so a cache that holds only
 * collections moves none.
 */
import type { Segment } from '../segments/segment.js';
import type { SegmentTable } from '../segments/segment-table.js';

/** The bytes that may be moved per byte evicted. */
const MOVED_PER_EVICTED = 2;
/**
 * The amount added to the age of a partition that has no other segments. It is later than any time on the pool's clock.
 */
export const LAST_RANK = 2 ** 48;

/** The keys that eviction leaves in place: none, collections without a TTL, or all keys without a TTL. */
export type Exemption = 'none' | 'collections' | 'persistent';

export class ExemptSegments {
  /** The exemption under which the segments were found. It is undefined under the orders of earlier Raft logs. */
  exemption: Exemption | undefined;
  movableBytes = 0;
  /**
   * The number of segments that had been opened when the evictor started its current one. Once another is opened, there
   * may be strings to evict again.
   */
  openedAtStart = 0;
  private readonly table: SegmentTable;
  /** The serials by segment number. Numbers are reused, but serials are not. */
  private readonly serials = new Map<number, number>();

  constructor(table: SegmentTable) {
    this.table = table;
  }

  /** The state of this tracker, which is part of the replicated state in raft mode. */
  get state(): readonly number[] {
    return this.serials.size === 0 ? [] : [this.openedAtStart, ...[...this.serials].flat()];
  }

  restore([openedAtStart = 0, ...pairs]: readonly number[]): void {
    this.openedAtStart = openedAtStart;
    this.serials.clear();
    for (let at = 0; at < pairs.length; at += 2) this.serials.set(pairs[at] ?? 0, pairs[at + 1] ?? 0);
  }

  has({ number, serial }: Segment): boolean {
    return this.serials.get(number) === serial;
  }

  add({ number, serial }: Segment): void {
    this.openedAtStart = 0;
    this.serials.set(number, serial);
  }

  delete({ number }: Segment): void {
    this.serials.delete(number);
  }

  /**
   * Records that something else has been evicted. After enough such bytes, the coldest segment becomes
   * eligible again, to be moved.
   */
  onOtherEvicted(bytes: number): void {
    const { coldest, layout } = this.table;
    this.movableBytes = Math.min(this.movableBytes + MOVED_PER_EVICTED * bytes, 2 * layout.largestBytes);
    if (coldest !== undefined && this.movableBytes >= coldest.liveBytes) this.serials.delete(coldest.number);
  }

  /** Returns whether a record of that size may be moved, and if so counts it as moved. */
  takeMove(bytes: number): boolean {
    if (bytes > this.movableBytes) return false;
    this.movableBytes -= bytes;
    return true;
  }
}
