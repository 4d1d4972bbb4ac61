/**
 * What a learner still has of a partition from before it began to learn, so that it need not be sent again (I12): bytes, and nothing
 * else. Which segments there are, and which records in them are live, always comes from the primary.
 *
 * A data holder has segments raw (SegmentCandidates), a parity holder has them folded (ReusableShards). Both know a segment by
 * number and checksum. Numbers are used again while a node is away, so a number alone says nothing; a sealed segment never
 * changes, so the same checksum means the same bytes, whoever sealed them and whether or not that was ever committed.
 */
import { hashBytes } from '../store/segments/byte-hash.js';
import { PAGE_BYTES } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import type { SlabPool } from '../store/segments/slab-pool.js';
import type { SegmentListing, TransferFacts } from './messages.js';
import type { ParityShards } from './parity-shards.js';

export interface ReusableSegments {
  readonly form: 'raw' | 'folded';
  /**
   * A stream has begun, and these are sealed at its primary. `decide` is told once which of them are here: at once, or when the other
   * partitions of the group have been heard. What is not among them is given up.
   */
  onList(listed: readonly SegmentListing[], decide: (numbers: readonly number[]) => void): void;
  /**
   * Waiting costs too much: decides at once, and keeps nothing. Or memory does, after the decision: gives up what can be without what has
   * been taken in.
   */
  giveUp(): void;
  /** Takes a segment in that was decided to be here. False: it is not what it was taken for, and will not be named again. */
  restore(store: PartitionStore, message: TransferFacts): boolean;
}

interface Heard {
  readonly listed: ReadonlyMap<number, number>;
  readonly decide: (numbers: readonly number[]) => void;
}

/**
 * The parity shards that a parity holder has from before it left its group, or from an attempt to learn that has broken (I12). A shard
 * mixes all positions and can only be kept as a whole: while every segment that it records is still sealed at its primary. So
 * nothing is decided, and nothing applied, before all k lists of this attempt are here; then all other shards are given up.
 *
 * Owned by GroupRoles; each receiver has its partition's part of it.
 */
export class ReusableShards {
  private readonly shards: ParityShards;
  private readonly k: number;
  /** By position; of this attempt. */
  private readonly heard = new Map<number, Heard>();
  private undecided = false;

  /** @param k data positions of the group. */
  constructor(shards: ParityShards, k: number) {
    this.shards = shards;
    this.k = k;
  }

  /** Another attempt to learn begins. */
  begin(): void {
    this.heard.clear();
    this.undecided = this.shards.count > 0;
  }

  at(position: number): ReusableSegments {
    return {
      form: 'folded',
      onList: (listed, decide) => this.onList(position, listed, decide),
      giveUp: () => this.giveUp(),
      restore: (store, message) => this.restore(position, store, message),
    };
  }

  private onList(
    position: number,
    listed: readonly SegmentListing[],
    decide: (numbers: readonly number[]) => void,
  ): void {
    if (!this.undecided) return decide([]);
    this.heard.set(position, { listed: new Map(listed.map(({ number, checksum }) => [number, checksum])), decide });
    if (this.heard.size === this.k) this.decide();
  }

  private decide(): void {
    const { heard, shards } = this;
    this.undecided = false;
    shards.keepOnly((position, { number, checksum }) => heard.get(position)?.listed.get(number) === checksum);
    for (const [position, { decide }] of heard) decide(shards.listings(position).map(({ number }) => number));
  }

  /**
   * Afterwards, nothing: what is kept and what has been taken in since, of any position, are mixed in the same shards, and each of them
   * is needed for what is still to come.
   */
  private giveUp(): void {
    if (!this.undecided) return;
    this.undecided = false;
    this.shards.clear();
    for (const { decide } of this.heard.values()) decide([]);
  }

  private restore(position: number, store: PartitionStore, { facts, length, records }: TransferFacts): boolean {
    if (!this.shards.has(position, facts.number, facts.checksum)) return false;
    return store.restoreFolded(facts, length, records);
  }
}

export interface KeptSegment {
  readonly number: number;
  readonly serial: number;
  readonly checksum: number;
  /** Up to the segment's length. */
  readonly bytes: Uint8Array;
}

interface Candidate extends KeptSegment {
  readonly heldBytes: number;
  readonly unpin: () => void;
}

/**
 * Sealed segments that a data holder has raw from before it left its group, or from an attempt to learn that has broken. Their memory
 * stays the pool's, where it is counted, and is held by pins. Owned by GroupRoles.
 *
 * Bytes that have lain here are read against their checksum before they are used. Serial and length, which come with the other
 * facts, have to agree as well: a number that was used again would have to get the same checksum by accident, in the same place
 * of the order of openings.
 */
export class SegmentCandidates implements ReusableSegments {
  readonly form = 'raw';
  private readonly candidates = new Map<number, Candidate>();
  /** Turned out wrong when they were used. */
  private readonly refused = new Set<number>();
  private bytesTotal = 0;

  /** Memory that is held for them. */
  get heldBytes(): number {
    return this.bytesTotal;
  }

  /** Keeps what is sealed and raw in a store that is about to be given up. */
  keep(store: PartitionStore): void {
    for (const segment of store.table.all()) {
      const { number, state, isRaw, serial, checksum, length, heldBytes } = segment;
      if (state === 'open' || !isRaw || length === 0 || this.refused.has(number)) continue;
      this.drop(number);
      const bytes = segment.bytes.subarray(0, length);
      this.candidates.set(number, { number, serial, checksum, bytes, heldBytes, unpin: segment.pin() });
      this.bytesTotal += heldBytes;
    }
  }

  /** Keeps a copy of one that was read from a disk. */
  add(segment: KeptSegment, pool: SlabPool): void {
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

  /** Borrowed. */
  all(): readonly KeptSegment[] {
    return [...this.candidates.values()];
  }

  /** Borrowed. */
  find(number: number): Pick<Candidate, 'checksum' | 'bytes'> | undefined {
    const candidate = this.candidates.get(number);
    return candidate && { checksum: candidate.checksum, bytes: candidate.bytes };
  }

  onList(listed: readonly SegmentListing[], decide: (numbers: readonly number[]) => void): void {
    const checksums = new Map(listed.map(({ number, checksum }) => [number, checksum]));
    for (const [number, { checksum }] of [...this.candidates]) {
      if (checksums.get(number) !== checksum) this.drop(number);
    }
    decide([...this.candidates.keys()].sort((a, b) => a - b));
  }

  giveUp(): void {
    for (const number of [...this.candidates.keys()]) this.drop(number);
  }

  /** As `giveUp`, and what turned out wrong is forgotten: what comes is of another lossGeneration. */
  clear(): void {
    this.giveUp();
    this.refused.clear();
  }

  restore(store: PartitionStore, { facts, length }: TransferFacts): boolean {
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

  private drop(number: number): void {
    const candidate = this.candidates.get(number);
    if (candidate === undefined) return;
    this.candidates.delete(number);
    this.bytesTotal -= candidate.heldBytes;
    candidate.unpin();
  }
}
