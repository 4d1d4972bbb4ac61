/**
 * This module defines the order in which `lru` takes segments in ecc mode. It follows S3-FIFO (Yang et al., "FIFO
 * queues are all you need for cache eviction", SOSP 2023): most keys that are not read soon after their write are never
 * read, so they should leave early.
 *
 * The two heads of the log make two queues. Segments of the write head are on probation; segments of the move head are
 * protected, and age more slowly (`Segment.rank`). The evictor empties the segment with the lowest rank:
 *
 *   segment        record without reads   record with reads
 *   on probation   evicted                moves to a protected segment, keeps its age, and loses one read
 *   protected      evicted                moves to the write head as if it were new, and keeps its reads
 *
 * Ranks follow from the logged commands, so all members agree on which partition is coldest. Only the primary counts
 * reads. Raft mode does not use this order, because every replica decides there, and must decide as earlier releases
 * do.
 */
import type { Segment } from '../segments/segment.js';

/** In the long run, at most this many bytes are moved for each byte that is evicted. */
const MOVED_PER_EVICTED = 3;
/** Moves may run ahead of evictions by this many segments, so that a short run of hot segments loses nothing. */
const MAX_DEBT_SEGMENTS = 3;

export class Probation {
  /** Bytes that were moved and that no eviction has paid for yet. Never negative. */
  private debtBytes = 0;
  private lastWasProtected = false;

  /** Whether the next segment should be one on probation. Protected segments may hold only hot keys, and writes are waiting for memory. */
  get isNext(): boolean {
    return this.lastWasProtected && this.debtBytes > 0;
  }

  /**
   * Returns whether a record may be moved instead of evicted.
   * @param segmentBytes The size of the segments that the store currently opens.
   */
  maySpare(segmentBytes: number): boolean {
    return this.debtBytes < MAX_DEBT_SEGMENTS * segmentBytes;
  }

  onStarted(segment: Segment): void {
    this.lastWasProtected = segment.isProtected;
  }

  onSpared(bytes: number): void {
    this.debtBytes += bytes;
  }

  onEvicted(bytes: number): void {
    this.debtBytes = Math.max(0, this.debtBytes - MOVED_PER_EVICTED * bytes);
  }
}
