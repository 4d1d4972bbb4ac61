/**
 * This module keeps the segments that plugs have replaced, for as long as a member may have them in its shard (I156 a).
 * It holds only their deltas, so that a step with many targets takes no more memory than its records.
 */
import { setBytes } from '../../../base/bytes.js';
import { PAGE_BYTES } from '../segments/layout.js';
import type { Segment } from '../segments/segment.js';
import type { Block, SlabPool } from '../segments/slab-pool.js';
import { addDelta, bytesOfWords, type Delta } from './delta.js';

export class Predecessor {
  /** The replaced segment, which has no bytes any more. */
  readonly segment: Segment;
  private readonly pool: SlabPool;
  private readonly block: Block;
  private readonly delta: Delta;
  private readonly successorWords: Int32Array;
  private readonly unpinSuccessor: () => void;
  private holders = 1;

  /** Copies the delta's words. The caller must release the result. */
  constructor(segment: Segment, successor: Segment, { records, words }: Delta, pool: SlabPool) {
    let sizeBytes = PAGE_BYTES;
    while (sizeBytes < words.byteLength) sizeBytes *= 2;
    this.segment = segment;
    this.pool = pool;
    this.block = pool.allocate(sizeBytes);
    setBytes(this.block.bytes, bytesOfWords(words), 0);
    // Like a retained segment, the block belongs to no table, so only a pin holds it.
    pool.pin(this.block);
    pool.free(this.block);
    this.delta = { records, words: this.block.words };
    this.successorWords = successor.words;
    this.unpinSuccessor = successor.pin();
  }

  get heldBytes(): number {
    return this.block.bytes.length;
  }

  /** Computes the segment's words, padded with zeros to the size of its block. They are not verified. */
  get words(): Int32Array {
    const words = new Int32Array(this.successorWords);
    addDelta(words, this.delta);
    return words;
  }

  /** Computes the bytes up to the segment's length, like `words`. */
  get bytes(): Uint8Array {
    return bytesOfWords(this.words).subarray(0, this.segment.length);
  }

  /** Adds a holder, who must release it too. */
  retain(): this {
    this.holders++;
    return this;
  }

  release(): void {
    if (--this.holders > 0) return;
    this.pool.unpin(this.block);
    this.unpinSuccessor();
  }
}

/** A primary's predecessors, of which each segment number has at most one. */
export class Predecessors {
  private readonly byNumber = new Map<number, Predecessor>();

  get size(): number {
    return this.byNumber.size;
  }

  get(number: number): Predecessor | undefined {
    return this.byNumber.get(number);
  }

  all(): readonly Predecessor[] {
    return [...this.byNumber.values()];
  }

  /** Takes ownership of the predecessor. */
  add(predecessor: Predecessor): void {
    this.byNumber.set(predecessor.segment.number, predecessor);
  }

  delete(number: number): void {
    this.byNumber.get(number)?.release();
    this.byNumber.delete(number);
  }

  clear(): void {
    for (const number of this.byNumber.keys()) this.delete(number);
  }
}
