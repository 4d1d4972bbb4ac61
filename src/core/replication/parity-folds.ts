/**
 * Folds one partition's sealed segments into a parity holder's shards, and unfolds its released ones
 * (docs/internals/replication.md, I8 and I111).
 */
import { checksumOfDelta, spreadDelta } from '../store/holes/delta.js';
import { addLineSums } from '../store/segments/line-sums.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { restoreCoded } from '../store/segments/restore-segments.js';
import type { SegmentImage } from '../store/segments/segment-image.js';
import type { Segment } from '../store/segments/segment.js';
import { visitEntry } from './codecs/entry-codec.js';
import type { LoggedPlug } from './codecs/plug-codec.js';
import type { ParityShards } from './parity-shards.js';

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
    // Range reads are verified against these once the bytes are dropped (I58).
    if (segment.lineSums === undefined) store.table.computeLineSums(segment);
    this.shards.foldVerified(this.position, number, withZeroTail(segment), segment.checksum);
  }

  /** Counts the fold of a segment that is being sealed, and returns whether to use `foldLater` for it. */
  requestDeferral(number: number): boolean {
    return this.shards.requestDeferral(number);
  }

  /** Defers the fold of a sealed segment, with its verification and its line sums. Its bytes may then be dropped. */
  foldLater({ table }: PartitionStore, number: number): void {
    const segment = table.get(number);
    const { length, checksum } = segment;
    this.shards.foldLater(number, {
      change: { type: 'fold', position: this.position, bytes: withZeroTail(segment), length, checksum },
      unpin: segment.pin(),
      onLineSums: (sums) => {
        if (table.maybe(number) === segment) table.setLineSums(segment, sums);
      },
    });
  }

  /**
   * Installs a sealed segment that arrived with its bytes. The bytes are folded in place, and only its records enter
   * the store. Returns false if it is already folded or is not intact, after which the store must not be used.
   */
  install(store: PartitionStore, image: SegmentImage): boolean {
    return (
      this.shards.maybeFold(this.position, image.number, image.bytes, image.checksum) && restoreCoded(store, image)
    );
  }

  unfold(number: number, bytes: Uint8Array, checksum: number): void {
    this.shards.unfold(this.position, number, bytes, checksum);
  }

  /** Exchanges the target of a plug for its successor in the shard, and returns the successor's line sums, if known. */
  plug(store: PartitionStore, plug: LoggedPlug): Uint16Array | undefined {
    const target = store.table.get(plug.target);
    // I156 f: these bytes were a cache.
    if (target.isRaw) store.dropBytes(target.number);
    if (checksumOfDelta(plug) !== plug.deltaChecksum) {
      this.forgetLost(target.number, plug.checksum);
      this.markMissing(target.number, plug.successorChecksum);
      return undefined;
    }
    const delta = spreadDelta(plug, target.sizeBytes);
    // This also completes a deferred fold of the target, which sets its line sums.
    this.shards.exchange(this.position, target.number, plug.checksum, plug.successorChecksum, delta);
    return target.lineSums && addLineSums(target.lineSums, delta.subarray(0, target.length));
  }

  /** Marks as owed a sealed segment whose bytes are not local. */
  markMissing(number: number, checksum: number): void {
    this.shards.markMissing(this.position, number, checksum);
  }

  /** Returns whether the stripe has a shard, with contributions from any position. */
  hasShard(number: number): boolean {
    return this.shards.hasShard(number);
  }

  /** Returns whether the stripe's shard contains only segments of positions for which `shouldDelete` holds. */
  holdsOnly(number: number, shouldDelete: (position: number) => boolean): boolean {
    return this.shards.contributions(number).every(({ position }) => shouldDelete(position));
  }

  /** The size of all shards of the group. */
  get totalBytes(): number {
    return this.shards.totalBytes;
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
      discard: (number, checksum) => this.forgetLost(number, checksum),
    });
  }

  /** Gives up a lost segment, whose bytes no node has any more. See `ParityShards.forget`. */
  forgetLost(number: number, checksum: number): void {
    this.shards.forget(this.position, number, checksum);
  }

  /** Returns whether this holder has dropped the shard that had the segment (I147). */
  isDiscarded(number: number): boolean {
    return this.shards.discarded.checksumOf(this.position, number) !== undefined;
  }

  /** The running digest of those segments and the discarded ones. */
  get digest(): number {
    return this.shards.digestOf(this.position);
  }

  /** Folds in the owed segments whose bytes are local. */
  foldMissingRaw(store: PartitionStore): void {
    for (const { position, number, checksum } of this.shards.owed()) {
      const segment = store.table.maybe(number);
      if (position !== this.position || segment?.checksum !== checksum || !segment.isRaw) continue;
      this.shards.refold(position, number, segment.bytes.subarray(0, segment.length), checksum);
    }
  }
}

/** Returns a segment's block. No checksum covers the zeros after its length, so they are written again. */
function withZeroTail({ bytes, words, length }: Segment): Uint8Array {
  words.fill(0, length / 4);
  return bytes;
}
