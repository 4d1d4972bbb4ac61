/**
 * Holds the parity shards of one parity position of a group, by stripe number, and records what is folded into each:
 * `shard ^= C[j][d] * segment` for every contribution (position d, number, checksum). The positions of a stripe are
 * added and removed at different times. A missing position counts as zeros, as do the bytes past the end of a segment
 * that is shorter than the stripe's shards.
 *
 * I8: a fold or unfold updates the contribution table in one synchronous call. Only an empty position is folded into,
 * only a recorded (segment, checksum) is unfolded, and the bytes are verified both times.
 *
 * I111: the change to the shard's bytes may be deferred (deferred-folds.ts). Every other access to them catches up first.
 * I210: the bytes may be on disk (paging/cached-shard.ts), which only their readers have to wait for.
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
import { DeferredFolds, type FoldDeferral } from './deferred-folds.js';
import { type DetachedShard, type DetachedShards, withoutDamaged } from './detached-shards.js';
import { DiscardedSegments } from './discard/discarded-segments.js';
import { type FoldType, paddedTo, type ShardChange } from './fold-job.js';
import type { DeferredChange } from './fold-queue.js';
import type { Contribution, SegmentListing } from './messages.js';
import { type MissingSegment, OwedSegments } from './owed-segments.js';
import { CachedShard, type ShardOwner } from './paging/cached-shard.js';
import type { ShardCache } from './paging/shard-cache.js';

/** A parity shard as range reads use it. It is borrowed until the next fold, unfold or task. */
export interface ParityContent {
  readonly shard: CachedShard;
  readonly positions: PositionSet;
  /** The checksum of each folded segment, by data position. */
  readonly checksums: ReadonlyMap<number, number>;
  /** A digest of `checksums`, which is equal for the parity shards that have the same segments. */
  readonly checksum: number;
}

interface ParityStripe {
  readonly shard: CachedShard;
  /** The checksum of each folded segment, by data position. Never empty. */
  readonly checksums: Map<number, number>;
}

/** The estimated heap overhead of a stripe's objects. */
const STRIPE_OBJECT_BYTES = 512;
const CHANGED = 'the bytes of a segment are those that were sealed';

export class ParityShards implements ShardOwner {
  /** Called when the shard of a stripe has been created (1) or dropped (-1). */
  onShard: (number: number, change: 1 | -1) => void = () => undefined;
  /** Called when the stored copy of a shard is unusable. It must reset the shard. */
  onDamaged: (number: number) => void = (number) => this.reset(number);
  /** The size of all shards. Read-only for other classes. */
  totalBytes = 0;
  /** See `ShardOwner`. */
  diskBytes = 0;
  /** Read-only for other classes. */
  readonly discarded: DiscardedSegments;
  /**
   * The stripes that were found to hold only empty segments, with the index of each partition at that time (I147 a).
   * A stripe leaves it when it gains a segment, and its user clears it when entries may have been rolled back.
   */
  readonly deadSince = new Map<number, readonly number[]>();
  private readonly codec: ErasureCodec;
  /** The parity index, 0..m-1. */
  readonly parityIndex: number;
  private readonly layout: SegmentLayout;
  readonly cache: ShardCache;
  private readonly stripes = new Map<number, ParityStripe>();
  private readonly missing = new OwedSegments();
  private readonly deferred: DeferredFolds;
  /** The running digest of the folded segments, by data position. */
  private readonly digests: Int32Array;
  /** Its parts are stripe numbers. */
  lazyCopy: LazyCopy | undefined = undefined;
  /** The highest stripe number of any shard, or 0 if there are none. */
  private highest = 0;
  /** The stripe whose bytes and record disagree, while a change is in progress. */
  private changing: number | undefined = undefined;

  /**
   * @param parityIndex 0..m-1.
   * @param layout The segment layout of the group's partitions.
   * @param deferral Without it, every change runs inline.
   */
  constructor(
    codec: ErasureCodec,
    parityIndex: number,
    layout: SegmentLayout,
    cache: ShardCache,
    deferral?: FoldDeferral,
  ) {
    assert(parityIndex >= 0 && parityIndex < codec.code.m, 'a parity index is one of the code');
    this.codec = codec;
    this.digests = new Int32Array(codec.code.k);
    this.discarded = new DiscardedSegments(codec.code.k);
    this.parityIndex = parityIndex;
    this.layout = layout;
    this.cache = cache;
    this.deferred = new DeferredFolds({
      codec,
      parityIndex,
      deferral,
      onApplied: (number, corrupt) => this.onApplied(number, corrupt),
    });
  }

  /** The memory of all shards. */
  get heldBytes(): number {
    return this.totalBytes - this.diskBytes;
  }

  /** The part of all shards that the memory limit counts (I212). */
  get countedBytes(): number {
    return this.cache.countedPartOf(this.totalBytes);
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
    this.deferred.catchUp(number);
    this.foldIn(position, number, paddedTo(this.layout.sizeBytes(number), bytes), checksum);
  }

  /** Counts a change to the shard of stripe `number`, and returns whether it may be deferred. */
  requestDeferral(number: number): boolean {
    return this.deferred.admit(this.layout.sizeBytes(number));
  }

  /** Records a fold that `requestDeferral` has allowed. The segment becomes owed if it turns out to be corrupt. */
  foldLater(number: number, deferred: DeferredChange): void {
    this.lazyCopy?.before(number);
    const { change } = deferred;
    assert(this.isEmptyAt(change.position, number), 'a segment is folded into an empty position');
    const stripe = this.stripes.get(number) ?? this.addStripe(number);
    this.record(number, stripe, change.position, change.checksum);
    this.deferred.add(number, stripe.shard, deferred);
  }

  /**
   * Like `fold`, for bytes received from another node. Returns false and changes nothing if they differ from what was
   * sealed or are already folded in.
   */
  maybeFold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isEmptyAt(position, number)) return false;
    this.deferred.catchUp(number);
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
    this.deferred.catchUp(number);
    if (this.isMissing(position, number, checksum)) {
      this.missing.delete(position, number);
      return;
    }
    const stripe = this.stripes.get(number);
    assert(stripe?.checksums.get(position) === checksum, 'only a recorded segment is unfolded');
    const segment = paddedTo(this.layout.sizeBytes(number), bytes);
    assert(hashBytes(segment, bytes.length, 0) === checksum, CHANGED);
    this.changing = number;
    this.record(number, stripe, position, undefined);
    if (stripe.checksums.size === 0) this.dropStripe(number, stripe);
    else this.xorInto(position, segment, stripe.shard, 'unfold');
    this.changing = undefined;
  }

  /**
   * Replaces a recorded or owed segment by its successor (I156).
   * @param delta The XOR of the two, at the size of the shard. It is only read.
   */
  exchange(position: number, number: number, checksum: number, successorChecksum: number, delta: Uint8Array): void {
    this.lazyCopy?.before(number);
    this.deferred.catchUp(number);
    if (this.isMissing(position, number, checksum)) {
      this.missing.delete(position, number);
      return this.markMissing(position, number, successorChecksum);
    }
    const stripe = this.stripes.get(number);
    assert(stripe?.checksums.get(position) === checksum, 'only a recorded segment is plugged');
    this.changing = number;
    this.record(number, stripe, position, undefined);
    this.foldIn(position, number, delta, successorChecksum);
  }

  /** Marks as owed a segment that belongs in its stripe's shard but whose bytes are not local. */
  markMissing(position: number, number: number, checksum: number): void {
    assert(this.isEmptyAt(position, number), 'a segment is owed at an empty position');
    this.deadSince.delete(number);
    this.missing.add(position, number, checksum);
  }

  /** Drops the shard of stripe `number`, if there is one, and marks the segments that it recorded as owed. */
  reset(number: number): void {
    this.deferred.catchUp(number);
    const stripe = this.stripes.get(number);
    if (stripe === undefined) return;
    for (const [position, checksum] of stripe.checksums) this.missing.add(position, number, checksum);
    this.dropStripe(number, stripe);
  }

  /** Resets the shard whose change an internal error has interrupted, if any (I165 b). */
  resetInterrupted(): void {
    if (this.changing !== undefined) this.reset(this.changing);
    this.changing = undefined;
  }

  /** Drops the shard of a stripe that has only empty segments, which are then neither recorded nor owed (I147). */
  discard(number: number): void {
    const stripe = this.stripes.get(number);
    const segments = [...this.contributions(number), ...this.missing.ofStripe(number)];
    for (const { position, checksum } of segments) this.discarded.add(position, number, checksum);
    if (stripe !== undefined) this.dropStripe(number, stripe);
    this.missing.deleteStripe(number);
  }

  /**
   * Folds in an owed segment. Returns false and changes nothing if it is not owed, or if `bytes`, which are only read,
   * differ from what was sealed.
   */
  refold(position: number, number: number, bytes: Uint8Array, checksum: number): boolean {
    if (!this.isMissing(position, number, checksum)) return false;
    this.deferred.catchUp(number);
    const segment = this.verified(number, bytes, checksum);
    if (segment === undefined) return false;
    this.missing.delete(position, number);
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
    if (this.isMissing(position, number, checksum)) this.missing.delete(position, number);
  }

  /** Returns whether exactly this segment is owed. */
  isMissing(position: number, number: number, checksum: number): boolean {
    return this.missing.checksumAt(position, number) === checksum;
  }

  /** Returns all owed segments, ordered by number and position. */
  owed(): MissingSegment[] {
    return this.missing.all();
  }

  owedAt(number: number): MissingSegment[] {
    return this.missing.ofStripe(number);
  }

  /** Yields the stripes that owe segments. The iterator follows later changes. */
  incompleteStripes(): Iterable<number> {
    return this.missing.stripes();
  }

  has(position: number, number: number, checksum: number): boolean {
    return this.stripes.get(number)?.checksums.get(position) === checksum;
  }

  hasShard(number: number): boolean {
    return this.stripes.has(number);
  }

  /** Returns whether the shard of stripe `number` has deferred changes. */
  hasPendingFolds(number: number): boolean {
    return this.deferred.has(number);
  }

  /** Returns the contributions to the shard of stripe `number` by ascending position, or none if there is no shard. */
  contributions(number: number): Contribution[] {
    const checksums = this.stripes.get(number)?.checksums ?? [];
    return [...checksums]
      .map(([position, checksum]) => ({ position, checksum }))
      .sort((a, b) => a.position - b.position);
  }

  /**
   * Returns the shard of stripe `number`, borrowed until the next fold, unfold or task. It is undefined if there is none,
   * or if it is not in memory. See `whenWhole`.
   */
  shard(number: number): Uint8Array | undefined {
    this.deferred.catchUp(number);
    const shard = this.stripes.get(number)?.shard;
    return shard?.isWhole === true ? shard.block?.bytes : undefined;
  }

  /** Returns whether stripe `number` has no shard, or all of it in memory. */
  isWhole(number: number): boolean {
    return this.stripes.get(number)?.shard.isWhole !== false;
  }

  /** Calls `then` in a step in which `isWhole` holds, possibly at once, or with false if the disk does not answer. */
  whenWhole(number: number, then: (isWhole: boolean) => void): void {
    const shard = this.stripes.get(number)?.shard;
    if (shard === undefined || shard.isWhole) return then(true);
    this.cache.reader.load(shard, (isDecided) => (isDecided ? this.whenWhole(number, then) : then(false)));
  }

  catchUp(number: number): void {
    this.deferred.catchUp(number);
  }

  contentOf(number: number): ParityContent | undefined {
    this.deferred.catchUp(number);
    const stripe = this.stripes.get(number);
    if (stripe === undefined) return undefined;
    const { shard, checksums } = stripe;
    let positions = NO_POSITIONS;
    let checksum = 0;
    checksums.forEach((ofSegment, position) => {
      positions = withPosition(positions, position);
      checksum ^= avalanche(ofSegment ^ avalanche(position + 1));
    });
    return { shard, positions, checksums, checksum };
  }

  /** Returns the running digest of the folded and the discarded segments, which is comparable with `SegmentTable.sealedDigest`. */
  digestOf(position: number): number {
    return (this.digests[position] ?? 0) ^ this.discarded.digestOf(position);
  }

  /** Returns whether any segment is owed, once all deferred changes are applied. */
  owesAny(): boolean {
    this.deferred.catchUpAll();
    return !this.missing.isEmpty;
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
    this.deferred.catchUpAll();
    this.missing.clear();
    this.discarded.clear();
  }

  /** Drops every shard that contains a segment rejected by `isKept`. Returns the remaining numbers of each position. */
  *retainOnly(isKept: (position: number, listing: SegmentListing) => boolean): Paced<readonly number[][]> {
    this.deferred.catchUpAll();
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
    this.deferred.catchUpAll();
    const shards = [...this.stripes].map(([number, { shard }]) => ({
      shard,
      contributions: this.contributions(number),
    }));
    return { shards, owed: [...this.owed(), ...this.discarded.all()] };
  }

  /** Starts to pass the current shards to `take`, each before it next changes. They are borrowed. */
  beginCopy(take: (shard: DetachedShard) => void): LazyCopy {
    this.deferred.catchUpAll();
    return new LazyCopy(this, this.highest + 1, (number) => {
      const shard = this.stripes.get(number)?.shard;
      if (shard !== undefined) take({ shard, contributions: this.contributions(number) });
    });
  }

  /** Hands over all shards and owed segments, including ownership of their memory. */
  detach(): DetachedShards {
    const all = this.all();
    for (const { shard } of all.shards) shard.owner = undefined;
    this.stripes.clear();
    this.digests.fill(0);
    this.missing.clear();
    this.discarded.clear();
    this.totalBytes = this.diskBytes = this.highest = 0;
    return all;
  }

  /** Reverses `detach`. This instance must be empty. Owed segments that are empty in `partitions` count as discarded. */
  attach(detached: DetachedShards, partitions: readonly { position: number; store: PartitionStore }[]): void {
    const { shards, owed } = withoutDamaged(detached);
    for (const { shard, contributions } of shards) {
      const stripe = this.putStripe(shard);
      for (const each of contributions) this.record(shard.number, stripe, each.position, each.checksum);
    }
    for (const { position, number, checksum } of owed) {
      const table = partitions.find((each) => each.position === position)?.store.table;
      if (table?.maybe(number)?.liveBytes === 0) this.discarded.add(position, number, checksum);
      else this.markMissing(position, number, checksum);
    }
  }

  /** Drops all shards and owed segments. */
  clear(): void {
    this.missing.clear();
    this.discarded.clear();
    for (const [number, stripe] of this.stripes) this.dropStripe(number, stripe);
  }

  /** Returns whether the shard contains no segment of this position and none is still to be folded in. */
  private isEmptyAt(position: number, number: number): boolean {
    const isRecorded = this.stripes.get(number)?.checksums.has(position) === true;
    return !isRecorded && this.missing.checksumAt(position, number) === undefined;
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

  private foldIn(position: number, number: number, segment: Uint8Array, checksum: number): void {
    this.changing = number;
    this.lazyCopy?.before(number);
    const stripe = this.stripes.get(number) ?? this.addStripe(number);
    this.xorInto(position, segment, stripe.shard);
    this.record(number, stripe, position, checksum);
    this.changing = undefined;
  }

  /** Records which segment of a position the shard contains, if any. */
  private record(number: number, { checksums }: ParityStripe, position: number, checksum: number | undefined): void {
    const changed = checksum ?? checksums.get(position);
    if (changed !== undefined) this.digests[position]! ^= digestTerm(number, changed);
    if (checksum === undefined) return void checksums.delete(position);
    checksums.set(position, checksum);
    this.deadSince.delete(number);
  }

  /** Folds the segment in or out, which is the same operation. */
  private xorInto(position: number, segment: Uint8Array, shard: CachedShard, type: FoldType = 'fold'): void {
    const block = shard.change();
    block.loan?.detach();
    this.deferred.runInline(type, () => this.codec.fold(position, segment, this.parityIndex, block.bytes));
  }

  private tryUnfoldLater(position: number, number: number, segment: Uint8Array, checksum: number): boolean {
    const stripe = this.stripes.get(number);
    // The last segment frees the shard, and a segment whose fold is deferred may yet turn out to be owed.
    if (stripe?.checksums.get(position) !== checksum || stripe.checksums.size === 1) return false;
    if (this.deferred.hasPosition(number, position) || !this.requestDeferral(number)) return false;
    this.record(number, stripe, position, undefined);
    this.deferred.addUnfold(number, stripe.shard, position, segment, checksum);
    return true;
  }

  /** Called when deferred changes of a shard have been applied. Those in `corrupt` had bytes that failed their checksum. */
  private onApplied(number: number, corrupt: readonly ShardChange[]): void {
    const stripe = this.stripes.get(number);
    assert(stripe !== undefined, 'a dropped shard has no deferred changes');
    for (const { type, position, checksum } of corrupt) {
      if (type === 'unfold') continue;
      this.record(number, stripe, position, undefined);
      this.markMissing(position, number, checksum);
    }
    if (stripe.checksums.size === 0) this.dropStripe(number, stripe);
    else if (corrupt.some(({ type }) => type === 'unfold')) this.reset(number);
  }

  private addStripe(number: number): ParityStripe {
    const noParts = { block: undefined, stored: undefined };
    return this.putStripe(new CachedShard(this.cache, number, this.layout.sizeBytes(number), noParts));
  }

  private putStripe(shard: CachedShard): ParityStripe {
    const { number, sizeBytes } = shard;
    const stripe = { shard, checksums: new Map<number, number>() };
    this.stripes.set(number, stripe);
    shard.owner = this;
    this.totalBytes += sizeBytes;
    if (shard.block === undefined) this.diskBytes += sizeBytes;
    this.highest = Math.max(this.highest, number);
    this.onShard(number, 1);
    return stripe;
  }

  private dropStripe(number: number, { shard, checksums }: ParityStripe): void {
    this.lazyCopy?.before(number);
    this.deferred.abandon(number);
    this.totalBytes -= shard.sizeBytes;
    shard.free();
    this.stripes.delete(number);
    this.deadSince.delete(number);
    for (const [position, checksum] of checksums) this.digests[position]! ^= digestTerm(number, checksum);
    this.onShard(number, -1);
    while (this.highest > 0 && !this.stripes.has(this.highest)) this.highest--;
  }
}
