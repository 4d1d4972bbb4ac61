/**
 * This module finds the segment with the highest score without visiting all segments. It keeps an upper bound on the
 * scores in each block of consecutive numbers, skips the blocks that cannot win, and tightens the bounds of the others.
 * The result does not depend on the bounds, so they are not part of the state.
 */
import type { SegmentFilter } from './sealed-queues.js';
import type { Segment } from './segment.js';

const BLOCK_SEGMENTS = 32;

export class SegmentSearch {
  private readonly segments: readonly (Segment | undefined)[];
  private readonly scoreOf: (segment: Segment) => number;
  private readonly bounds: number[] = [];

  /** @param segments The table's segments by number, which it goes on changing. */
  constructor(segments: SegmentSearch['segments'], scoreOf: SegmentSearch['scoreOf']) {
    this.segments = segments;
    this.scoreOf = scoreOf;
  }

  /** Must be called whenever a segment's score may have risen. */
  onChanged(segment: Segment): void {
    const { bounds } = this;
    const block = Math.floor(segment.number / BLOCK_SEGMENTS);
    while (bounds.length <= block) bounds.push(-Infinity);
    const score = this.scoreOf(segment);
    if (score > bounds[block]!) bounds[block] = score;
  }

  /** Works like `onChanged` for all segments, none of which scores above `maxScore`. */
  onAllChanged(maxScore: number): void {
    this.bounds.fill(maxScore);
  }

  /** Returns the accepted segment with the highest score above `floor`, and among equal ones that with the lowest number. */
  best(floor: number, accepts: SegmentFilter): Segment | undefined {
    const { bounds } = this;
    let best: Segment | undefined;
    let bestScore = floor;
    const beats = (score: number, number: number): boolean =>
      score > bestScore || (score === bestScore && number < (best?.number ?? 0));
    const visit = (block: number): void => {
      const first = block * BLOCK_SEGMENTS;
      if (!beats(bounds[block]!, first)) return;
      bounds[block] = -Infinity;
      for (let number = first; number < first + BLOCK_SEGMENTS; number++) {
        const segment = this.segments[number];
        if (segment === undefined) continue;
        const score = this.scoreOf(segment);
        if (score > bounds[block]) bounds[block] = score;
        if (beats(score, number) && accepts(segment)) [best, bestScore] = [segment, score];
      }
    };
    // The most promising block goes first, or rising scores would make every block worth a visit.
    const top = bounds.indexOf(Math.max(...bounds));
    if (top >= 0) visit(top);
    for (let block = 0; block < bounds.length; block++) if (block !== top) visit(block);
    return best;
  }

  /** Returns how many numbers from this one on are known to score below `minScore`. It is 0 if this one may not. */
  countBelow(number: number, minScore: number): number {
    const bound = this.bounds[Math.floor(number / BLOCK_SEGMENTS)] ?? -Infinity;
    return bound < minScore ? BLOCK_SEGMENTS - (number % BLOCK_SEGMENTS) : 0;
  }
}
