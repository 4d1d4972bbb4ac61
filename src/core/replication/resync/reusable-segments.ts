/**
 * The data that a learner has retained of a partition from before its resync, so that it need not be sent again (I12).
 * Only bytes are reused: the set of segments and their live records always come from the primary.
 *
 * A data holder has raw segments (SegmentCandidates), and a parity holder has folded ones (ReusableShards). Both
 * identify a segment by number and checksum. Numbers are reused while a node is down, so a number alone means nothing.
 * A sealed segment never changes, so the same checksum means the same bytes, regardless of which node sealed them and
 * of whether that was ever committed.
 */
import { finished, type Paced } from '../../../base/paced.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import { MAX_SEGMENTS, PAGE_BYTES } from '../../store/segments/layout.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import type { Segment } from '../../store/segments/segment.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';
import type { SegmentListing, TransferMetadata, TransferReleased } from '../messages.js';
import type { ParityShards } from '../parity-shards.js';

/** Receives the numbers of the listed segments that are present locally, in ascending order. */
export type Decide = (numbers: readonly number[]) => Paced<void>;

export interface ReusableSegments {
  readonly form: 'raw' | 'folded';
  /**
   * Receives the primary's list of sealed segments at the start of a stream. `decide` is called once with those that
   * are present locally, in this pass or in that of the last list of the group's other partitions. All other
   * retained data is dropped.
   */
  onList(listed: readonly SegmentListing[], decide: Decide): Paced<void>;
  /**
   * Gives up retained data. Before the decision, when waiting is too costly, it decides immediately and keeps nothing.
   * After the decision, when memory is short, it drops what it can without losing what has been installed.
   */
  discard(): void;
  /**
   * Installs a segment that was decided to be present. Returns false if it turns out not to match, in which case it is
   * not offered again.
   */
  restore(store: PartitionStore, message: TransferMetadata): boolean;
}

interface ReceivedList {
  readonly listed: ReadonlyMap<number, number>;
  readonly decide: Decide;
}

/**
 * The parity shards that a parity holder has retained from before it left its group, or from an aborted resync (I12). A
 * shard mixes all positions, so it can be kept only as a whole, and only if every segment that it records is still
 * sealed on its primary. Nothing is therefore decided or applied until all k lists of this attempt have arrived. All
 * other shards are then dropped.
 *
 * RetainedCopy owns it, and each receiver gets a view for its partition.
 */
export class ReusableShards {
  private readonly shards: ParityShards;
  private readonly k: number;
  /** The segment lists received in this attempt, by position. */
  private readonly receivedLists = new Map<number, ReceivedList>();
  private undecided = false;

  /** @param k The number of data positions in the group. */
  constructor(shards: ParityShards, k: number) {
    this.shards = shards;
    this.k = k;
  }

  /** Starts a new resync attempt. */
  begin(): void {
    this.receivedLists.clear();
    this.undecided = this.shards.count > 0;
  }

  at(position: number): ReusableSegments {
    return {
      form: 'folded',
      onList: (listed, decide) => this.onList(position, listed, decide),
      discard: () => this.discard(),
      restore: (store, message) => this.restore(position, store, message),
    };
  }

  /** Unfolds a segment that would otherwise cost its shard. It does nothing once the position's list has arrived. */
  onReleased({ position, number, checksum, bytes }: TransferReleased): void {
    if (!this.undecided || this.receivedLists.has(position) || !this.shards.has(position, number, checksum)) return;
    if (bytes.length % 4 === 0 && hashBytes(bytes, bytes.length, 0) === checksum)
      this.shards.unfold(position, number, bytes, checksum);
  }

  private *onList(position: number, listed: readonly SegmentListing[], decide: Decide): Paced<void> {
    if (!this.undecided) return yield* decide([]);
    const checksums = new Map<number, number>();
    this.receivedLists.set(position, { listed: checksums, decide });
    for (const { number, checksum } of listed) {
      checksums.set(number, checksum);
      yield;
    }
    if (this.receivedLists.size === this.k) yield* this.decide();
  }

  private *decide(): Paced<void> {
    const { receivedLists, shards } = this;
    this.undecided = false;
    const kept = yield* shards.retainOnly(
      (position, { number, checksum }) => receivedLists.get(position)?.listed.get(number) === checksum,
    );
    for (const [position, { decide }] of receivedLists) yield* decide(kept[position] ?? []);
    receivedLists.clear();
  }

  /**
   * Does nothing once the decision has been made. By then the kept segments and those received since, of any position,
   * are mixed in the same shards, and each is needed for the rest of the transfer.
   */
  private discard(): void {
    if (!this.undecided) return;
    this.undecided = false;
    this.shards.clear();
    for (const { decide } of this.receivedLists.values()) finished(decide([]));
  }

  private restore(
    position: number,
    store: PartitionStore,
    { facts, length, records, lineSums }: TransferMetadata,
  ): boolean {
    if (!this.shards.has(position, facts.number, facts.checksum)) return false;
    return store.restoreFolded(facts, length, records, lineSums);
  }
}

export interface RetainedSegment {
  readonly number: number;
  readonly serial: number;
  readonly checksum: number;
  /** The bytes up to the segment's length. */
  readonly bytes: Uint8Array;
}

interface Candidate extends RetainedSegment {
  readonly heldBytes: number;
  readonly unpin: () => void;
}

/**
 * The raw sealed segments that a data holder has retained from before it left its group, or from an aborted resync.
 * Their memory is pinned in the pool, where it is accounted for. RetainedCopy owns this object.
 *
 * Retained bytes are verified against their checksum before use. The serial and length, which arrive with the other
 * facts, must match too. A reused number would thus need the same checksum by accident, at the same position in the
 * order of segment openings.
 */
export class SegmentCandidates implements ReusableSegments {
  readonly form = 'raw';
  private readonly candidates = new Map<number, Candidate>();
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
    const { number, state, isRaw, serial, checksum, length, heldBytes } = segment;
    if (state === 'open' || !isRaw || length === 0 || this.refused.has(number)) return;
    this.drop(number);
    const bytes = segment.bytes.subarray(0, length);
    this.candidates.set(number, { number, serial, checksum, bytes, heldBytes, unpin: segment.pin() });
    this.bytesTotal += heldBytes;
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
    this.candidates.set(segment.number, { ...segment, bytes, heldBytes, unpin: () => pool.unpin(block) });
    this.bytesTotal += heldBytes;
  }

  /** Returns all retained segments. They are borrowed. */
  all(): readonly RetainedSegment[] {
    return [...this.candidates.values()];
  }

  /** Returns a retained segment's checksum and bytes. The bytes are borrowed. */
  find(number: number): Pick<Candidate, 'checksum' | 'bytes'> | undefined {
    const candidate = this.candidates.get(number);
    return candidate && { checksum: candidate.checksum, bytes: candidate.bytes };
  }

  *onList(listed: readonly SegmentListing[], decide: Decide): Paced<void> {
    const kept: number[] = [];
    const isKept = new Uint8Array(MAX_SEGMENTS + 1);
    for (const { number, checksum } of listed) {
      if (this.candidates.get(number)?.checksum === checksum) {
        kept.push(number);
        isKept[number] = 1;
      }
      yield;
    }
    for (const number of this.candidates.keys()) {
      if (isKept[number] === 0) this.drop(number);
      yield;
    }
    yield* decide(kept);
  }

  discard(): void {
    for (const number of [...this.candidates.keys()]) this.drop(number);
  }

  /**
   * Like `discard`, but also forgets which segments were rejected, because future data belongs to another
   * lossGeneration.
   */
  clear(): void {
    this.discard();
    this.refused.clear();
  }

  restore(store: PartitionStore, { facts, length }: TransferMetadata): boolean {
    const { number, serial, checksum } = facts;
    const candidate = this.candidates.get(number);
    if (candidate === undefined) return false;
    const { bytes } = candidate;
    const isSame = candidate.serial === serial && candidate.checksum === checksum && bytes.length === length;
    const isRight =
      isSame && hashBytes(bytes, length, 0) === checksum && store.restoreSegment({ ...facts, bytes }, true);
    if (!isRight) this.refused.add(number);
    this.drop(number);
    return isRight;
  }

  /** Gives a segment of a retained store its bytes back, if it lacks them. Returns whether it has them now. */
  tryRestoreBytes(store: PartitionStore, { number, checksum }: SegmentListing): boolean {
    const { isRaw, length } = store.table.get(number);
    if (isRaw) return true;
    const bytes = this.candidates.get(number)?.bytes;
    if (bytes?.length !== length || hashBytes(bytes, length, 0) !== checksum) return false;
    store.restoreBytes(number, bytes);
    this.drop(number);
    return true;
  }

  private drop(number: number): void {
    const candidate = this.candidates.get(number);
    if (candidate === undefined) return;
    this.candidates.delete(number);
    this.bytesTotal -= candidate.heldBytes;
    candidate.unpin();
  }
}
