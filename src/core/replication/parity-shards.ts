/**
 * Holds the parity shards of one parity position of a group, by stripe number, and records what is folded into each:
 * `shard ^= C[j][d] * segment` for every contribution (position d, number, checksum). The positions of a stripe are
 * added and removed at different times. A missing position counts as zeros, as do the bytes past the end of a segment
 * that is shorter than the stripe's shards.
 *
 * I8: a fold or unfold updates the contribution table in one synchronous call. Only an empty position is folded into,
 * only a recorded (segment, checksum) is unfolded, and the bytes are verified both times.
 *
 * I111: the change to the shard's bytes may be deferred (fold-queue.ts). Every other access to them catches up first.
 *
 * A shard that is corrupt, or contains a segment that cannot be unfolded, is `reset`. It restarts from zeros, and each
 * segment that it recorded is *owed* until it is folded in again (`refold`), released, or given up (`forget`). A shard
 * is therefore always the code of exactly what it records (I10); while it owes segments, it merely provides less
 * redundancy. For each position of a stripe, at most one segment is recorded or owed.
 */
import { assert } from '../../base/assert.js';
import { LazyCopy } from '../../base/lazy-copy.js';
import type { Paced } from '../../base/paced.js';
import { NO_POSITIONS, type PositionSet, withPosition } from '../erasure/erasure-code.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import { avalanche, digestTerm, hashBytes } from '../store/segments/byte-hash.js';
import type { SegmentLayout } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { type Block, clearBlock, type SlabPool } from '../store/segments/slab-pool.js';
import { DiscardedSegments } from './discard/discarded-segments.js';
import { applyChange, type ChangeResult, type FoldType, paddedTo } from './fold-job.js';
import type { DeferredChange, FoldQueue, ShardBacklog } from './fold-queue.js';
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

/** A parity shard as range reads use it. It is borrowed until the next fold, unfold or task. */
export interface ParityContent {
  readonly words: Int32Array;
  readonly sizeBytes: number;
  readonly positions: PositionSet;
  /** The checksum of each folded segment, by data position. */
  readonly checksums: ReadonlyMap<number, number>;
  /** A digest of `checksums`, which is equal for the parity shards that have the same segments. */
  readonly checksum: number;
}

export interface FoldDeferral {
  readonly queue: FoldQueue;
  /** Called when deferred changes have been applied, which changes the memory of line sums and stripes. */
  onApplied(): void;
}

interface ParityStripe {
  block: Block;
  /** The changes that `checksums` has and `block` still lacks, if any. */
  backlog: ShardBacklog | undefined;
  /** The checksum of each folded segment, by data position. Never empty. */
  readonly checksums: Map<number, number>;
}

/** The estimated heap overhead of a stripe's objects. */
const STRIPE_OBJECT_BYTES = 512;
const CHANGED = 'the bytes of a segment are those that were sealed';

export class ParityShards {
  /** Called when the shard of a stripe has been created (1) or dropped (-1). */
  onShard: (number: number, change: 1 | -1) => void = () => undefined;
  /** Read-only for other classes. */
  readonly discarded: DiscardedSegments;
  private readonly codec: ErasureCodec;
  /** The parity index, 0..m-1. */
  readonly parityIndex: number;
  private readonly layout: SegmentLayout;
  private readonly pool: SlabPool;
  private readonly deferral: FoldDeferral | undefined;
  private readonly stripes = new Map<number, ParityStripe>();
  /** The checksums of the segments still to be folded in, by stripe number and data position. No inner map is empty. */
  private readonly missingByStripe = new Map<number, Map<number, number>>();
  /** The stripes with deferred changes. */
  private readonly lagging = new Set<number>();
  /** The running digest of the folded segments, by data position. */
  private readonly digests: Int32Array;
  /** Its parts are stripe numbers. */
  lazyCopy: LazyCopy | undefined = undefined;
  private shardBytes = 0;
  /** The highest stripe number of any shard, or 0 if there are none. */
  private highest = 0;

  /**
   * @param parityIndex 0..m-1.
   * @param layout The segment layout of the group's partitions.
   * @param pool The pool from which shards are allocated.
   * @param deferral Without it, every change runs inline.
   */
  constructor(
    codec: ErasureCodec,
    parityIndex: number,
    layout: SegmentLayout,
    pool: SlabPool,
    deferral?: FoldDeferral,
  ) {
    assert(parityIndex >= 0 && parityIndex < codec.code.m, 'a parity index is one of the code');
    this.codec = codec;
    this.digests = new Int32Array(codec.code.k);
    this.discarded = new DiscardedSegments(codec.code.k);
    this.parityIndex = parityIndex;
    this.layout = layout;
    this.pool = pool;
    this.deferral = deferral;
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

  /** Like `fold`, for bytes that were verified in this event-loop iteration. Zeros may follow them. */
  foldVerified(position: number, number: number, bytes: Uint8Array, checksum: number): void {
    assert(this.isEmptyAt(position, number), 'a segment is folded into an empty position');
    this.catchUp(number);
    this.foldIn(position, number, paddedTo(this.layout.sizeBytes(number), bytes), checksum);
  }

  /** Counts a change to the shard of stripe `number`, and returns whether it may be deferred. */
  requestDeferral(number: number): boolean {
    return this.deferral?.queue.admit(this.layout.sizeBytes(number)) === true;
  }

  /** Records a fold that `requestDeferral` has allowed. The segment becomes owed if it turns out to be corrupt. */
  foldLater(number: number, deferred: DeferredChange): void {
    this.lazyCopy?.before(number);
    const { change } = deferred;
    assert(this.isEmptyAt(change.position, number), 'a segment is folded into an empty position');
    const stripe = this.stripes.get(number) ?? this.addStripe(number);
    this.record(number, stripe, change.position, change.checksum);
    this.defer(number, stripe, deferred);
  }

  /**
   * Like `fold`, for bytes received from another node. Returns false and changes nothing if they differ from what was
   * sealed or are already folded in.
   */
  maybeFold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isEmptyAt(position, number)) return false;
    this.catchUp(number);
    const segment = this.verified(number, bytes, checksum);
    if (segment !== undefined) this.foldIn(position, number, segment, checksum);
    return segment !== undefined;
  }

  /**
   * Removes a folded segment from its shard, and frees the shard with its last segment. An owed segment simply ceases
   * to be owed. `bytes` are only read.
   */
  unfold(position: number, number: number, bytes: Uint8Array, checksum: number): void {
    if (this.discarded.delete(position, number, checksum)) return;
    this.lazyCopy?.before(number);
    if (this.tryUnfoldLater(position, number, bytes, checksum)) return;
    this.catchUp(number);
    if (this.isMissing(position, number, checksum)) {
      this.settle(position, number);
      return;
    }
    const stripe = this.stripes.get(number);
    assert(stripe?.checksums.get(position) === checksum, 'only a recorded segment is unfolded');
    const segment = paddedTo(this.layout.sizeBytes(number), bytes);
    assert(hashBytes(segment, bytes.length, 0) === checksum, CHANGED);
    this.record(number, stripe, position, undefined);
    if (stripe.checksums.size === 0) this.dropStripe(number, stripe);
    else this.xorInto(position, segment, stripe.block, 'unfold');
  }

  /**
   * Replaces a recorded or owed segment by its successor (I156).
   * @param delta The XOR of the two, at the size of the shard. It is only read.
   */
  exchange(position: number, number: number, checksum: number, successorChecksum: number, delta: Uint8Array): void {
    this.lazyCopy?.before(number);
    this.catchUp(number);
    if (this.isMissing(position, number, checksum)) {
      this.settle(position, number);
      return this.markMissing(position, number, successorChecksum);
    }
    const stripe = this.stripes.get(number);
    assert(stripe?.checksums.get(position) === checksum, 'only a recorded segment is plugged');
    this.record(number, stripe, position, undefined);
    this.foldIn(position, number, delta, successorChecksum);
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
    this.catchUp(number);
    const stripe = this.stripes.get(number);
    if (stripe === undefined) return;
    const missing = this.missingByStripe.get(number) ?? new Map<number, number>();
    for (const [position, checksum] of stripe.checksums) missing.set(position, checksum);
    this.missingByStripe.set(number, missing);
    this.dropStripe(number, stripe);
  }

  /** Drops the shard of a stripe that has only empty segments, which are then neither recorded nor owed (I147). */
  discard(number: number): void {
    const stripe = this.stripes.get(number);
    const segments = [...(stripe?.checksums ?? []), ...(this.missingByStripe.get(number) ?? [])];
    for (const [position, checksum] of segments) this.discarded.add(position, number, checksum);
    if (stripe !== undefined) this.dropStripe(number, stripe);
    this.missingByStripe.delete(number);
  }

  /**
   * Folds in an owed segment. Returns false and changes nothing if it is not owed, or if `bytes`, which are only read,
   * differ from what was sealed.
   */
  refold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isMissing(position, number, checksum)) return false;
    this.catchUp(number);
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
    this.discarded.delete(position, number, checksum);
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

  owedAt(number: number): MissingSegment[] {
    return [...(this.missingByStripe.get(number) ?? [])].map(([position, checksum]) => ({
      position,
      number,
      checksum,
    }));
  }

  /** Yields the stripes that owe segments. The iterator follows later changes. */
  incompleteStripes(): Iterable<number> {
    return this.missingByStripe.keys();
  }

  has(position: number, number: number, checksum: number): boolean {
    return this.stripes.get(number)?.checksums.get(position) === checksum;
  }

  hasShard(number: number): boolean {
    return this.stripes.has(number);
  }

  /** Returns whether the shard of stripe `number` has deferred changes. */
  hasBacklog(number: number): boolean {
    return this.stripes.get(number)?.backlog !== undefined;
  }

  /** Returns the contributions to the shard of stripe `number` by ascending position, or none if there is no shard. */
  contributions(number: number): Contribution[] {
    const checksums = this.stripes.get(number)?.checksums ?? [];
    return [...checksums]
      .map(([position, checksum]) => ({ position, checksum }))
      .sort((a, b) => a.position - b.position);
  }

  /**
   * Returns the shard of stripe `number`, borrowed until the next fold, unfold or task, or undefined if there is none.
   */
  shard(number: number): Uint8Array | undefined {
    this.catchUp(number);
    return this.stripes.get(number)?.block.bytes;
  }

  contentOf(number: number): ParityContent | undefined {
    this.catchUp(number);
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

  /** Returns the running digest of `listings`, which is comparable with `SegmentTable.sealedDigest`. */
  digestOf(position: number): number {
    return this.digests[position] ?? 0;
  }

  /** Returns whether any segment is owed or discarded, once all deferred changes are applied. */
  owesAny(): boolean {
    this.catchUpAll();
    return this.missingByStripe.size > 0 || !this.discarded.isEmpty;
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
    this.catchUpAll();
    this.missingByStripe.clear();
    this.discarded.clear();
  }

  /** Drops every shard that contains a segment rejected by `isKept`. Returns the remaining numbers of each position. */
  *retainOnly(isKept: (position: number, listing: SegmentListing) => boolean): Paced<readonly number[][]> {
    this.catchUpAll();
    const kept = Array.from(this.digests, (): number[] => []);
    for (let number = 1; number <= this.highest; number++) {
      const stripe = this.stripes.get(number);
      if (stripe === undefined) continue;
      const isWhole = [...stripe.checksums].every(([position, checksum]) => isKept(position, { number, checksum }));
      if (!isWhole) this.dropStripe(number, stripe);
      else for (const position of stripe.checksums.keys()) kept[position]?.push(number);
      yield;
    }
    return kept;
  }

  /** Returns all shards and owed segments. The shards are borrowed. */
  all(): DetachedShards {
    this.catchUpAll();
    const shards = [...this.stripes].map(([number, { block }]) => ({
      number,
      block,
      contributions: this.contributions(number),
    }));
    return { shards, owed: [...this.owed(), ...this.discarded.all()] };
  }

  /** Starts to pass the current shards to `take`, each before it next changes. They are borrowed. */
  beginCopy(take: (shard: DetachedShard) => void): LazyCopy {
    this.catchUpAll();
    return new LazyCopy(this, this.highest + 1, (number) => {
      const block = this.stripes.get(number)?.block;
      if (block !== undefined) take({ number, block, contributions: this.contributions(number) });
    });
  }

  /** Hands over all shards and owed segments, including ownership of their memory. */
  detach(): DetachedShards {
    const all = this.all();
    this.stripes.clear();
    this.digests.fill(0);
    this.missingByStripe.clear();
    this.discarded.clear();
    this.shardBytes = this.highest = 0;
    return all;
  }

  /** Reverses `detach`. This instance must be empty. Owed segments that are empty in `partitions` count as discarded. */
  attach({ shards, owed }: DetachedShards, partitions: readonly { position: number; store: PartitionStore }[]): void {
    for (const { number, block, contributions } of shards) {
      const stripe = this.putStripe(number, block);
      for (const each of contributions) this.record(number, stripe, each.position, each.checksum);
    }
    for (const { position, number, checksum } of owed) {
      const table = partitions.find((each) => each.position === position)?.store.table;
      if (table?.maybe(number)?.liveBytes === 0) this.discarded.add(position, number, checksum);
      else this.markMissing(position, number, checksum);
    }
  }

  /** Drops all shards and owed segments. */
  clear(): void {
    this.missingByStripe.clear();
    this.discarded.clear();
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
    const segment = paddedTo(this.layout.sizeBytes(number), bytes);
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
    this.lazyCopy?.before(number);
    const stripe = this.stripes.get(number) ?? this.addStripe(number);
    this.xorInto(position, segment, stripe.block);
    this.record(number, stripe, position, checksum);
  }

  /** Records which segment of a position the shard contains, if any. */
  private record(number: number, { checksums }: ParityStripe, position: number, checksum: number | undefined): void {
    const changed = checksum ?? checksums.get(position);
    if (changed !== undefined) this.digests[position]! ^= digestTerm(number, changed);
    if (checksum === undefined) checksums.delete(position);
    else checksums.set(position, checksum);
  }

  /** Folds the segment in or out, which is the same operation. */
  private xorInto(position: number, segment: Uint8Array, shard: Block, type: FoldType = 'fold'): void {
    shard.loan?.detach();
    const fold = (): void => this.codec.fold(position, segment, this.parityIndex, shard.bytes);
    if (this.deferral === undefined) fold();
    else this.queue.runInline(type, fold);
  }

  private get queue(): FoldQueue {
    assert(this.deferral !== undefined, 'changes are deferred only with a queue');
    return this.deferral.queue;
  }

  private tryUnfoldLater(position: number, number: number, segment: Uint8Array, checksum: number): boolean {
    const stripe = this.stripes.get(number);
    // The last segment frees the shard, and a segment whose fold is deferred may yet turn out to be owed.
    if (stripe?.checksums.get(position) !== checksum || stripe.checksums.size === 1) return false;
    if (stripe.backlog?.deferred.some(({ change }) => change.position === position) === true) return false;
    if (!this.requestDeferral(number)) return false;
    const { bytes, unpin } = this.queue.share(segment, stripe.block.bytes.length);
    this.record(number, stripe, position, undefined);
    this.defer(number, stripe, {
      change: { type: 'unfold', position, bytes, length: segment.length, checksum },
      unpin,
    });
    return true;
  }

  private defer(number: number, stripe: ParityStripe, deferred: DeferredChange): void {
    stripe.backlog ??= {
      deferred: [],
      parityIndex: this.parityIndex,
      shard: () => stripe.block.bytes,
      applyInline: () => this.catchUp(number),
      swapIn: (block, results) => {
        this.pool.free(stripe.block);
        stripe.block = block;
        this.onApplied(number, stripe, results);
      },
    };
    this.lagging.add(number);
    this.queue.add(stripe.backlog, deferred);
  }

  /** Applies the deferred changes of a shard in place, which voids a worker's result for it. */
  private catchUp(number: number): void {
    const stripe = this.stripes.get(number);
    if (stripe?.backlog === undefined) return;
    const { block, backlog } = stripe;
    block.loan?.detach();
    const results = backlog.deferred.map(({ change }) =>
      this.queue.runInline(change.type, () => applyChange(this.codec, this.parityIndex, change, block.bytes)),
    );
    this.onApplied(number, stripe, results);
  }

  private catchUpAll(): void {
    for (const number of this.lagging) this.catchUp(number);
  }

  /** Completes the oldest deferred changes of a shard, which have these results. */
  private onApplied(number: number, stripe: ParityStripe, results: readonly ChangeResult[]): void {
    const { backlog, checksums } = stripe;
    assert(backlog !== undefined, 'I111 c: results belong to changes that are still deferred');
    let hasResidue = false;
    for (const [i, { change, onLineSums }] of this.queue.remove(backlog, results.length).entries()) {
      const { isIntact, lineSums } = results[i]!;
      if (lineSums !== undefined) onLineSums?.(lineSums);
      if (isIntact) continue;
      if (change.type === 'unfold') hasResidue = true;
      else {
        this.record(number, stripe, change.position, undefined);
        this.markMissing(change.position, number, change.checksum);
      }
    }
    if (backlog.deferred.length === 0) {
      stripe.backlog = undefined;
      this.lagging.delete(number);
    }
    if (checksums.size === 0) this.dropStripe(number, stripe);
    else if (hasResidue) this.reset(number);
    this.deferral?.onApplied();
  }

  private addStripe(number: number): ParityStripe {
    const block = this.pool.allocate(this.layout.sizeBytes(number));
    clearBlock(block);
    return this.putStripe(number, block);
  }

  private putStripe(number: number, block: Block): ParityStripe {
    const stripe = { block, backlog: undefined, checksums: new Map<number, number>() };
    this.stripes.set(number, stripe);
    this.shardBytes += block.bytes.length;
    this.highest = Math.max(this.highest, number);
    this.onShard(number, 1);
    return stripe;
  }

  private dropStripe(number: number, { block, backlog, checksums }: ParityStripe): void {
    this.lazyCopy?.before(number);
    if (backlog !== undefined) this.queue.remove(backlog);
    this.shardBytes -= block.bytes.length;
    this.pool.free(block);
    this.stripes.delete(number);
    this.lagging.delete(number);
    for (const [position, checksum] of checksums) this.digests[position]! ^= digestTerm(number, checksum);
    this.onShard(number, -1);
    while (this.highest > 0 && !this.stripes.has(this.highest)) this.highest--;
  }
}
