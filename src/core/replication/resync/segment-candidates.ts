/**
 * The raw sealed segments that a data holder has retained from before it left its group, or from an aborted resync (I12).
 * Their memory is pinned in the pool, where it is accounted for. RetainedCopy owns them.
 *
 * A number may have several candidates, because other members may have either version of a plugged segment (I156 e).
 * Retained bytes are verified against their checksum before use. The serial and length, which arrive with the other
 * facts, must match too. A reused number would thus need the same checksum by accident, at the same position in the
 * order of segment openings.
 */
import { NO_ITEMS } from '../../../base/short-lists.js';
import type { Paced } from '../../../base/paced.js';
import type { Predecessor } from '../../store/holes/predecessors.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import { PAGE_BYTES } from '../../store/segments/layout.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import { restoreSegment } from '../../store/segments/restore-segments.js';
import type { Segment } from '../../store/segments/segment.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';
import type { SegmentListing, TransferMetadata } from '../messages.js';
import type { Decide, ReusableSegments } from './reusable-segments.js';

export interface RetainedSegment {
  readonly number: number;
  readonly serial: number;
  readonly checksum: number;
  /** The bytes up to the segment's length. Those of a predecessor are computed on each access. */
  readonly bytes: Uint8Array;
}

interface Candidate extends RetainedSegment {
  readonly heldBytes: number;
  readonly unpin: () => void;
}

export class SegmentCandidates implements ReusableSegments {
  readonly form = 'raw';
  private readonly candidates = new Map<number, readonly Candidate[]>();
  /** The segments that turned out to be wrong when they were used. */
  private readonly refused = new Set<number>();
  private bytesTotal = 0;

  /** The memory held for the retained segments. */
  get heldBytes(): number {
    return this.bytesTotal;
  }

  /** Retains the sealed raw segments of a store that is about to be discarded. */
  *keepAll(store: PartitionStore): Paced<void> {
    for (const segment of store.table.all()) {
      this.keep(segment);
      yield;
    }
  }

  keep(segment: Segment): void {
    const { number, isShard, isRaw, serial, checksum, length, heldBytes } = segment;
    if (!isShard || !isRaw || length === 0 || this.refused.has(number)) return;
    this.put({ number, serial, checksum, bytes: segment.bytes.subarray(0, length), heldBytes, unpin: segment.pin() });
  }

  /** Takes ownership of the predecessor. */
  keepPredecessor(predecessor: Predecessor): void {
    const { number, serial, checksum } = predecessor.segment;
    if (this.refused.has(number)) return predecessor.release();
    this.put({
      number,
      serial,
      checksum,
      get bytes(): Uint8Array {
        return predecessor.bytes;
      },
      heldBytes: predecessor.heldBytes,
      unpin: () => predecessor.release(),
    });
  }

  /** Retains a copy of a segment that was read from disk. */
  add(segment: RetainedSegment, pool: SlabPool): void {
    let heldBytes = PAGE_BYTES;
    while (heldBytes < segment.bytes.length) heldBytes *= 2;
    const block = pool.allocate(heldBytes);
    const bytes = block.bytes.subarray(0, segment.bytes.length);
    bytes.set(segment.bytes);
    pool.pin(block);
    pool.free(block);
    this.put({ ...segment, bytes, heldBytes, unpin: () => pool.unpin(block) });
  }

  /** Returns all retained segments. They are borrowed. */
  all(): readonly RetainedSegment[] {
    return [...this.candidates.values()].flat();
  }

  /** Returns the retained segments with this number. They are borrowed. */
  at(number: number): readonly RetainedSegment[] {
    return this.candidates.get(number) ?? NO_ITEMS;
  }

  *onList(listed: readonly SegmentListing[], decide: Decide): Paced<void> {
    const kept: number[] = [];
    const checksums = new Map<number, number>();
    for (const { number, checksum } of listed) {
      if (this.find(number, checksum) !== undefined) {
        kept.push(number);
        checksums.set(number, checksum);
      }
      yield;
    }
    for (const number of this.candidates.keys()) {
      this.drop(number, ({ checksum }) => checksum !== checksums.get(number));
      yield;
    }
    yield* decide(kept);
  }

  dropAll(): void {
    for (const number of [...this.candidates.keys()]) this.drop(number);
  }

  /**
   * Like `discard`, but also forgets which segments were rejected, because future data belongs to another
   * lossGeneration.
   */
  clear(): void {
    this.dropAll();
    this.refused.clear();
  }

  restore(store: PartitionStore, { facts, length }: TransferMetadata): boolean {
    const { number, serial, checksum } = facts;
    const candidate = this.find(number, checksum);
    if (candidate === undefined) return false;
    const { bytes } = candidate;
    const isSame = candidate.serial === serial && bytes.length === length;
    const isRight =
      isSame && hashBytes(bytes, length, 0) === checksum && restoreSegment(store, { ...facts, bytes }, true);
    if (!isRight) this.refused.add(number);
    this.drop(number);
    return isRight;
  }

  /** Gives a segment of a retained store its bytes back, if it lacks them. Returns whether it has them now. */
  tryRestoreBytes(store: PartitionStore, { number, checksum }: SegmentListing): boolean {
    const { isRaw, length } = store.table.get(number);
    if (isRaw) return true;
    const bytes = this.find(number, checksum)?.bytes;
    if (bytes?.length !== length || hashBytes(bytes, length, 0) !== checksum) return false;
    store.restoreBytes(number, bytes);
    this.drop(number);
    return true;
  }

  private find(number: number, checksum: number): RetainedSegment | undefined {
    return this.at(number).find((candidate) => candidate.checksum === checksum);
  }

  private put(candidate: Candidate): void {
    const { number } = candidate;
    this.drop(number, ({ checksum }) => checksum === candidate.checksum);
    this.candidates.set(number, [...(this.candidates.get(number) ?? NO_ITEMS), candidate]);
    this.bytesTotal += candidate.heldBytes;
  }

  private drop(number: number, isDropped: (candidate: Candidate) => boolean = () => true): void {
    const all = this.candidates.get(number) ?? NO_ITEMS;
    for (const { heldBytes, unpin } of all.filter(isDropped)) {
      this.bytesTotal -= heldBytes;
      unpin();
    }
    const kept = all.filter((candidate) => !isDropped(candidate));
    if (kept.length === 0) this.candidates.delete(number);
    else this.candidates.set(number, kept);
  }
}
