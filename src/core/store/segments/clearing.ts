import { MAX_SEGMENTS } from './layout.js';

/** What a store remembers of its last clear (I147). It is not part of the state, so an image or a stream lacks it. */
export class Clearing {
  /** The index of the log entry. */
  readonly index: number;
  private readonly usedStripes = new Uint8Array((MAX_SEGMENTS + 1) / 8);

  constructor(index: number) {
    this.index = index;
  }

  /** Returns whether the stripe has had a sealed segment with live records of this store since the clear. */
  isUsed(stripe: number): boolean {
    return ((this.usedStripes[stripe >>> 3]! >>> (stripe & 7)) & 1) !== 0;
  }

  markUsed(stripe: number): void {
    this.usedStripes[stripe >>> 3]! |= 1 << (stripe & 7);
  }
}
