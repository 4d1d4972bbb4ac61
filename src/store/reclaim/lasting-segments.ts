/**
 * Sealed segments in which `lru` has found nothing left but collections without a time to live. Their turn comes when no other is left (evictor.ts): tags
 * must not go before the values that they name, nor queues at all if that can be helped.
 *
 * In ecc mode other members take a partition with an old segment for a cold one, and call on it first. So there such records are moved to the newest
 * segment after all, in step with what else is evicted: a cache of nothing but collections moves none.
 */
import type { Segment } from '../segments/segment.js';
import { isColder, type SegmentTable } from '../segments/segment-table.js';

/** Bytes that may be moved for each one that is evicted. */
const MOVED_PER_EVICTED = 2;
/** Is added to the age of a partition that has no other segments: later than any time of the pool's clock. */
export const AFTER_ALL_OTHERS = 2 ** 48;

export class LastingSegments {
  /** How many segments had been opened when the evictor took up its present one: with the next, there may be strings again. */
  begunAt = 0;
  private readonly table: SegmentTable;
  /** By number; numbers come back, serials do not. */
  private readonly serials = new Map<number, number>();
  private movableBytes = 0;

  constructor(table: SegmentTable) {
    this.table = table;
  }

  /** Part of the replicated state in raft mode. */
  get position(): readonly number[] {
    return this.serials.size === 0 ? [] : [this.begunAt, ...[...this.serials].flat()];
  }

  restore([begunAt = 0, ...pairs]: readonly number[]): void {
    this.begunAt = begunAt;
    this.serials.clear();
    for (let at = 0; at < pairs.length; at += 2) this.serials.set(pairs[at] ?? 0, pairs[at + 1] ?? 0);
  }

  has({ number, serial }: Segment): boolean {
    return this.serials.get(number) === serial;
  }

  add({ number, serial }: Segment): void {
    this.begunAt = 0;
    this.serials.set(number, serial);
  }

  /** The rank of the segment that would be evicted next; Infinity: there is nothing. */
  get coldestAt(): number {
    const { coldest } = this.table;
    if (coldest === undefined || !this.has(coldest)) return coldest?.rank ?? Infinity;
    let other: Segment | undefined;
    for (const segment of this.table.all()) {
      if (segment.state === 'sealed' && !this.has(segment) && (other === undefined || isColder(segment, other)))
        other = segment;
    }
    return other?.rank ?? AFTER_ALL_OTHERS + coldest.rank;
  }

  /** In ecc mode, something else has been evicted. Once there is enough of that, the coldest segment comes up again, to be moved. */
  onOtherEvicted(bytes: number): void {
    const { coldest, layout } = this.table;
    this.movableBytes = Math.min(this.movableBytes + MOVED_PER_EVICTED * bytes, 2 * layout.largestBytes);
    if (coldest !== undefined && this.movableBytes >= coldest.liveBytes) this.serials.delete(coldest.number);
  }

  /** Whether a record of that size may be moved; it counts as moved then. */
  takeMove(bytes: number): boolean {
    if (bytes > this.movableBytes) return false;
    this.movableBytes -= bytes;
    return true;
  }
}
