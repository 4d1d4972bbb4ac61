/**
 * Holds the parity shards of one parity position of a group, by stripe number, and records what is folded into each:
 * `shard ^= C[j][d] * segment` for every contribution (position d, number, checksum). The positions of a stripe are
 * added and removed at different times. A missing position counts as zeros, as do the bytes past the end of a segment
 * that is shorter than the stripe's shards.
 *
 * I8: a fold or unfold, including the update of the contribution table, is one synchronous in-place call. Only an empty
 * position is folded into, only a recorded (segment, checksum) is unfolded, and the bytes are verified both times.
 *
 * A shard that is corrupt, or contains a segment that cannot be unfolded, is `reset`. It restarts from zeros, and each
 * segment that it recorded is *owed* until it is folded in again (`refold`), released, or given up (`forget`). A shard
 * is therefore always the code of exactly what it records (I10); while it owes segments, it merely provides less
 * redundancy. For each position of a stripe, at most one segment is recorded or owed.
 */
import { assert } from '../../base/assert.js';
import { NO_POSITIONS, type PositionSet, withPosition } from '../erasure/erasure-code.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import { avalanche, hashBytes } from '../store/segments/byte-hash.js';
import type { SegmentLayout } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import type { SegmentImage } from '../store/segments/segment-table.js';
import { type Block, clearBlock, type SlabPool } from '../store/segments/slab-pool.js';
import { visitEntry } from './codecs/entry-codec.js';
import type { Contribution, SegmentListing } from './messages.js';

/** A segment that belongs in the shard of its stripe but is not folded in. */
export interface MissingSegment extends SegmentListing {
  readonly position: number;
}

export interface DetachedShard {
  readonly number: number;
  readonly block: Block;
  readonly contributions: readonly Contribution[];
}

/** The entire state of one parity position, being written to or read from disk. */
export interface DetachedShards {
  readonly shards: readonly DetachedShard[];
  readonly owed: readonly MissingSegment[];
}

/** A parity shard as range reads use it. It is borrowed until the next fold or unfold. */
export interface ParityContent {
  readonly words: Int32Array;
  readonly sizeBytes: number;
  readonly positions: PositionSet;
  /** The checksum of each folded segment, by data position. */
  readonly checksums: ReadonlyMap<number, number>;
  /** A digest of `checksums`, which is equal for the parity shards that have the same segments. */
  readonly checksum: number;
}

interface ParityStripe {
  readonly block: Block;
  /** The checksum of each folded segment, by data position. Never empty. */
  readonly checksums: Map<number, number>;
}

/** The address alignment that the codec needs to be fast and that the checksum requires. */
const ALIGNMENT_BYTES = 8;

/** The estimated heap overhead of a stripe's objects. */
const STRIPE_OBJECT_BYTES = 512;
const CHANGED = 'the bytes of a segment are those that were sealed';

/**
 * Scratch space for a segment padded to its shard size. All groups of a process share it, since a fold is one
 * synchronous step.
 */
let sharedScratch = new Uint8Array(0);

export class ParityShards {
  private readonly codec: ErasureCodec;
  /** The parity index, 0..m-1. */
  readonly parityIndex: number;
  private readonly layout: SegmentLayout;
  private readonly pool: SlabPool;
  private readonly stripes = new Map<number, ParityStripe>();
  /** The checksums of the segments still to be folded in, by stripe number and data position. No inner map is empty. */
  private readonly missingByStripe = new Map<number, Map<number, number>>();
  private shardBytes = 0;
  /** The highest stripe number of any shard, or 0 if there are none. */
  private highest = 0;

  /**
   * @param parityIndex 0..m-1.
   * @param layout The segment layout of the group's partitions.
   * @param pool The pool from which shards are allocated.
   */
  constructor(codec: ErasureCodec, parityIndex: number, layout: SegmentLayout, pool: SlabPool) {
    assert(parityIndex >= 0 && parityIndex < codec.code.m, 'a parity index is one of the code');
    this.codec = codec;
    this.parityIndex = parityIndex;
    this.layout = layout;
    this.pool = pool;
  }

  /** The memory of all shards. */
  get heldBytes(): number {
    return this.shardBytes;
  }

  /** The memory of the bookkeeping objects, excluding the shards. */
  get overheadBytes(): number {
    return this.stripes.size * STRIPE_OBJECT_BYTES;
  }

  /** The number of shards. */
  get count(): number {
    return this.stripes.size;
  }

  /**
   * Returns whether `position` contributes to the highest-numbered shard, or there is no shard. All positions of the
   * group empty that shard first when parity memory must be freed.
   */
  isInHighest(position: number): boolean {
    return this.stripes.get(this.highest)?.checksums.has(position) !== false;
  }

  /** Adds a sealed segment of data position `position` to the shard of its stripe. `bytes`, up to its length, are only read. */
  fold(position: number, number: number, bytes: Uint8Array, checksum: number): void {
    assert(this.isEmptyAt(position, number), 'a segment is folded into an empty position');
    assert(this.maybeFold(position, number, bytes, checksum), CHANGED);
  }

  /**
   * Like `fold`, for bytes received from another node. Returns false and changes nothing if they differ from what was
   * sealed or are already folded in.
   */
  maybeFold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isEmptyAt(position, number)) return false;
    const segment = this.verified(number, bytes, checksum);
    if (segment !== undefined) this.foldIn(position, number, segment, checksum);
    return segment !== undefined;
  }

  /**
   * Removes a folded segment from its shard, and frees the shard with its last segment. An owed segment simply ceases
   * to be owed. `bytes` are only read.
   */
  unfold(position: number, number: number, bytes: Uint8Array, checksum: number): void {
    if (this.isMissing(position, number, checksum)) {
      this.settle(position, number);
      return;
    }
    const stripe = this.stripes.get(number);
    assert(stripe?.checksums.get(position) === checksum, 'only a recorded segment is unfolded');
    const segment = this.paddedTo(number, bytes);
    assert(hashBytes(segment, bytes.length, 0) === checksum, CHANGED);
    stripe.checksums.delete(position);
    if (stripe.checksums.size === 0) this.dropStripe(number, stripe);
    else this.xorInto(position, segment, stripe.block);
  }

  /** Marks as owed a segment that belongs in its stripe's shard but whose bytes are not local. */
  markMissing(position: number, number: number, checksum: number): void {
    assert(this.isEmptyAt(position, number), 'a segment is owed at an empty position');
    this.missingByStripe.set(
      number,
      (this.missingByStripe.get(number) ?? new Map<number, number>()).set(position, checksum),
    );
  }

  /** Drops the shard of stripe `number`, if there is one, and marks the segments that it recorded as owed. */
  reset(number: number): void {
    const stripe = this.stripes.get(number);
    if (stripe === undefined) return;
    const missing = this.missingByStripe.get(number) ?? new Map<number, number>();
    for (const [position, checksum] of stripe.checksums) missing.set(position, checksum);
    this.missingByStripe.set(number, missing);
    this.dropStripe(number, stripe);
  }

  /**
   * Folds in an owed segment. Returns false and changes nothing if it is not owed, or if `bytes`, which are only read,
   * differ from what was sealed.
   */
  refold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isMissing(position, number, checksum)) return false;
    const segment = this.verified(number, bytes, checksum);
    if (segment === undefined) return false;
    this.settle(position, number);
    this.foldIn(position, number, segment, checksum);
    return true;
  }

  /**
   * Gives up a segment whose bytes no node has any more, so that it is neither recorded nor owed. If it was folded in,
   * the shard is reset, since the segment cannot be unfolded.
   */
  forget(position: number, number: number, checksum: number): void {
    if (this.has(position, number, checksum)) this.reset(number);
    if (this.isMissing(position, number, checksum)) this.settle(position, number);
  }

  /** Returns whether exactly this segment is owed. */
  isMissing(position: number, number: number, checksum: number): boolean {
    return this.missingByStripe.get(number)?.get(position) === checksum;
  }

  /** Returns all owed segments, ordered by number and position. */
  owed(): MissingSegment[] {
    const found: MissingSegment[] = [];
    for (const [number, checksums] of this.missingByStripe) {
      for (const [position, checksum] of checksums) found.push({ position, number, checksum });
    }
    return found.sort((a, b) => a.number - b.number || a.position - b.position);
  }

  has(position: number, number: number, checksum: number): boolean {
    return this.stripes.get(number)?.checksums.get(position) === checksum;
  }

  /** Returns the contributions to the shard of stripe `number` by ascending position, or none if there is no shard. */
  contributions(number: number): Contribution[] {
    const checksums = this.stripes.get(number)?.checksums ?? [];
    return [...checksums]
      .map(([position, checksum]) => ({ position, checksum }))
      .sort((a, b) => a.position - b.position);
  }

  /**
   * Returns the shard of stripe `number`, borrowed until the next fold or unfold, or undefined if nothing is folded in.
   */
  shard(number: number): Uint8Array | undefined {
    return this.stripes.get(number)?.block.bytes;
  }

  contentOf(number: number): ParityContent | undefined {
    const stripe = this.stripes.get(number);
    if (stripe === undefined) return undefined;
    const { block, checksums } = stripe;
    let positions = NO_POSITIONS;
    let checksum = 0;
    checksums.forEach((ofSegment, position) => {
      positions = withPosition(positions, position);
      checksum ^= avalanche(ofSegment ^ avalanche(position + 1));
    });
    return { words: block.words, sizeBytes: block.bytes.length, positions, checksums, checksum };
  }

  /** The segments of a data position that are folded in, in order of number. */
  listings(position: number): SegmentListing[] {
    const found: SegmentListing[] = [];
    for (const [number, { checksums }] of this.stripes) {
      const checksum = checksums.get(position);
      if (checksum !== undefined) found.push({ number, checksum });
    }
    return found.sort((a, b) => a.number - b.number);
  }

  /**
   * Forgets all owed segments when the holder is out of its group. Its primaries determine what it owes when it
   * resyncs.
   */
  clearMissing(): void {
    this.missingByStripe.clear();
  }

  /** Drops every shard that contains a segment rejected by `isKept`. */
  retainOnly(isKept: (position: number, listing: SegmentListing) => boolean): void {
    for (const [number, stripe] of [...this.stripes]) {
      const isWhole = [...stripe.checksums].every(([position, checksum]) => isKept(position, { number, checksum }));
      if (!isWhole) this.dropStripe(number, stripe);
    }
  }

  /** Returns all shards and owed segments. The shards are borrowed. */
  all(): DetachedShards {
    const shards = [...this.stripes].map(([number, { block }]) => ({
      number,
      block,
      contributions: this.contributions(number),
    }));
    return { shards, owed: this.owed() };
  }

  /** Hands over all shards and owed segments, including ownership of their memory. */
  detach(): DetachedShards {
    const all = this.all();
    this.stripes.clear();
    this.missingByStripe.clear();
    this.shardBytes = this.highest = 0;
    return all;
  }

  /** Reverses `detach`. This instance must be empty. */
  attach({ shards, owed }: DetachedShards): void {
    for (const { number, block, contributions } of shards) {
      const { checksums } = this.putStripe(number, block);
      for (const each of contributions) checksums.set(each.position, each.checksum);
    }
    for (const { position, number, checksum } of owed) this.markMissing(position, number, checksum);
  }

  /** Drops all shards and owed segments. */
  clear(): void {
    this.missingByStripe.clear();
    for (const [number, stripe] of this.stripes) this.dropStripe(number, stripe);
  }

  /** Returns whether the shard contains no segment of this position and none is still to be folded in. */
  private isEmptyAt(position: number, number: number): boolean {
    return this.stripes.get(number)?.checksums.has(position) !== true && !this.isMissingAt(position, number);
  }

  /**
   * Returns the segment padded to its shard's size, valid until the next call, or undefined if its bytes differ from
   * those that were sealed.
   */
  private verified(number: number, bytes: Uint8Array, checksum: number): Uint8Array | undefined {
    if (bytes.length > this.layout.sizeBytes(number) || bytes.length % 4 !== 0) return undefined;
    const segment = this.paddedTo(number, bytes);
    return hashBytes(segment, bytes.length, 0) === checksum ? segment : undefined;
  }

  private isMissingAt(position: number, number: number): boolean {
    return this.missingByStripe.get(number)?.has(position) === true;
  }

  /** Marks the segment of this position as no longer owed. */
  private settle(position: number, number: number): void {
    const missing = this.missingByStripe.get(number);
    missing?.delete(position);
    if (missing?.size === 0) this.missingByStripe.delete(number);
  }

  private foldIn(position: number, number: number, segment: Uint8Array, checksum: number): void {
    const { block, checksums } = this.stripes.get(number) ?? this.addStripe(number);
    this.xorInto(position, segment, block);
    checksums.set(position, checksum);
  }

  /** Folds the segment in or out, which is the same operation. */
  private xorInto(position: number, segment: Uint8Array, shard: Block): void {
    shard.loan?.detach();
    this.codec.fold(position, segment, this.parityIndex, shard.bytes);
  }

  private addStripe(number: number): ParityStripe {
    const block = this.pool.allocate(this.layout.sizeBytes(number));
    clearBlock(block);
    return this.putStripe(number, block);
  }

  private putStripe(number: number, block: Block): ParityStripe {
    const stripe = { block, checksums: new Map<number, number>() };
    this.stripes.set(number, stripe);
    this.shardBytes += block.bytes.length;
    this.highest = Math.max(this.highest, number);
    return stripe;
  }

  private dropStripe(number: number, { block }: ParityStripe): void {
    this.shardBytes -= block.bytes.length;
    this.pool.free(block);
    this.stripes.delete(number);
    if (number !== this.highest) return;
    this.highest = 0;
    for (const other of this.stripes.keys()) this.highest = Math.max(this.highest, other);
  }

  /** Returns the segment padded to its shard's size, valid until the next call. */
  private paddedTo(number: number, bytes: Uint8Array): Uint8Array {
    const sizeBytes = this.layout.sizeBytes(number);
    assert(bytes.length <= sizeBytes, 'a segment fits its stripe');
    if (bytes.length === sizeBytes && bytes.byteOffset % ALIGNMENT_BYTES === 0) return bytes;
    if (sharedScratch.length < sizeBytes) sharedScratch = new Uint8Array(sizeBytes);
    const segment = sharedScratch.subarray(0, sizeBytes);
    segment.set(bytes);
    segment.fill(0, bytes.length);
    return segment;
  }
}

/**
 * Folds one partition's sealed segments into a parity holder's shards, and unfolds its released ones
 * (docs/internals/replication.md, I8). Each operation is one synchronous step, so no intermediate state of a shard is
 * visible.
 */
export class ParityFolds {
  private readonly shards: ParityShards;
  private readonly position: number;

  constructor(shards: ParityShards, position: number) {
    this.shards = shards;
    this.position = position;
  }

  /**
   * Folds a sealed segment whose bytes are local. If they have been corrupted since the seal, it is marked as owed
   * instead.
   */
  fold(store: PartitionStore, number: number): void {
    const segment = store.table.get(number);
    if (store.isIntact(segment)) this.foldIntact(store, number);
    else this.markMissing(number, segment.checksum);
  }

  /** Folds a sealed segment whose checksum has been verified in this event-loop iteration. */
  foldIntact(store: PartitionStore, number: number): void {
    const segment = store.table.get(number);
    const { bytes, length, checksum } = segment;
    // Range reads are verified against these once the bytes are dropped (I58).
    if (segment.lineSums === undefined) store.table.computeLineSums(segment);
    this.shards.fold(this.position, number, bytes.subarray(0, length), checksum);
  }

  /**
   * Installs a sealed segment that arrived with its bytes. The bytes are folded in place, and only its records enter
   * the store. Returns false if it is already folded or is not intact, after which the store must not be used.
   */
  install(store: PartitionStore, image: SegmentImage): boolean {
    return this.shards.maybeFold(this.position, image.number, image.bytes, image.checksum) && store.restoreCoded(image);
  }

  unfold(number: number, bytes: Uint8Array, checksum: number): void {
    this.shards.unfold(this.position, number, bytes, checksum);
  }

  /** Marks as owed a sealed segment whose bytes are not local. */
  markMissing(number: number, checksum: number): void {
    this.shards.markMissing(this.position, number, checksum);
  }

  /** Returns whether the stripe has a shard, with contributions from any position. */
  hasShard(number: number): boolean {
    return this.shards.shard(number) !== undefined;
  }

  /** Returns whether the stripe's shard contains only segments of positions for which `shouldDelete` holds. */
  holdsOnly(number: number, shouldDelete: (position: number) => boolean): boolean {
    return this.shards.contributions(number).every(({ position }) => shouldDelete(position));
  }

  /** The memory of all shards of the group. */
  get heldBytes(): number {
    return this.shards.heldBytes;
  }

  /** Whether shards are freed when this partition releases its highest segments. */
  get isInHighest(): boolean {
    return this.shards.isInHighest(this.position);
  }

  has(number: number, checksum: number): boolean {
    return this.shards.has(this.position, number, checksum);
  }

  /**
   * Updates the parity for a committed entry of an acting primary, whose store has already applied the entry and keeps
   * the raw bytes.
   */
  onCommitted(store: PartitionStore, bytes: Uint8Array): void {
    visitEntry(bytes, {
      seal: (number) => this.fold(store, number),
      release: (number, checksum, content) => this.unfold(number, content, checksum),
      lose: (number, checksum) => this.forgetLost(number, checksum),
    });
  }

  /** Gives up a lost segment, whose bytes no node has any more. See `ParityShards.forget`. */
  forgetLost(number: number, checksum: number): void {
    this.shards.forget(this.position, number, checksum);
  }

  /** Returns this position's folded segments, excluding owed ones. */
  listings(): readonly SegmentListing[] {
    return this.shards.listings(this.position);
  }

  /** Folds in the owed segments whose bytes are local. */
  foldMissingRaw(store: PartitionStore): void {
    for (const { position, number, checksum } of this.shards.owed()) {
      const segment = store.table.maybe(number);
      if (position !== this.position || segment?.checksum !== checksum || !segment.isRaw) continue;
      this.shards.refold(position, number, segment.bytes.subarray(0, segment.length), checksum);
    }
  }

  /**
   * Folds in the owed segments that are local, and then drops the bytes of all sealed segments, which are folded or
   * owed.
   */
  dropSealedBytes(store: PartitionStore): void {
    this.foldMissingRaw(store);
    for (const { number } of store.sealedListings()) if (store.table.get(number).isRaw) store.dropBytes(number);
  }
}
