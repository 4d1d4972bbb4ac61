/**
 * This module describes a text that is a subsequence of another as splices that carry no text (I121), so that a full
 * store has room for them. A forward pass finds the earliest position that each kept byte can have. A backward pass then
 * prefers long runs of kept bytes, and cannot fail as long as it stays at or after those positions.
 */
import { ByteWriter } from '../../../base/byte-writer.js';
import type { Paced } from '../../../base/paced.js';
import { STANDARD_LAYOUT } from '../segments/layout.js';
import type { Splice } from '../segments/splice-content.js';

type Removal = Omit<Splice, 'key'>;

/** The longest range of a filter, which the store rewrites in one step. */
const MAX_FILTER_BYTES = STANDARD_LAYOUT.largestBytes / 2;
const WORK_PER_SLICE = 256 * 1024;
/** A run of this length is taken without looking for a longer one. */
const LONG_RUN_BYTES = 256;
/** The search for a longer run goes on for this many bytes per byte of the best one, which keeps the pass linear. */
const LOOKAHEAD = 64;

/** Returns the removals that turn `before` into `after`, the last one first, or undefined if there are no such. */
export function* removalsBetween(before: Uint8Array, after: Uint8Array): Paced<Removal[] | undefined> {
  const search = new RemovalSearch(before, after);
  while (search.stepForward()) yield;
  if (!search.isSubsequence) return undefined;
  while (search.stepBackward()) yield;
  return search.finish();
}

class RemovalSearch {
  private readonly before: Uint8Array;
  private readonly after: Uint8Array;
  /** One bit for each byte of `before`, which is set if the forward pass has kept it. */
  private readonly isEarliest: Uint8Array;
  /** The first `kept` bytes of `after` are a subsequence of the first `minEnd` bytes of `before`. */
  private kept = 0;
  private minEnd = 0;
  /** The backward pass has described `before` from here on. */
  private end: number;
  /** The search for the run before a gap: the next end to try, and the best one so far. */
  private candidate: number | undefined;
  private readonly best = { end: 0, bytes: 0 };
  /** The bounds of the gaps for the next splice, in descending order. */
  private bounds: number[] = [];
  private readonly removals: Removal[] = [];

  constructor(before: Uint8Array, after: Uint8Array) {
    this.before = before;
    this.after = after;
    this.isEarliest = new Uint8Array((before.length >>> 3) + 1);
    this.end = before.length;
  }

  get isSubsequence(): boolean {
    return this.kept === this.after.length;
  }

  /** Like `stepBackward`, it returns whether the pass has more to do. */
  stepForward(): boolean {
    const { before, after, isEarliest } = this;
    let { kept, minEnd: at } = this;
    const [sliceEnd, droppedBytes] = [at + WORK_PER_SLICE, before.length - after.length];
    for (; at < sliceEnd && kept < after.length && at - kept <= droppedBytes; at++) {
      if (before[at] !== after[kept]) continue;
      isEarliest[at >>> 3]! |= 1 << (at & 7);
      kept++;
    }
    this.kept = kept;
    this.minEnd = at;
    return at === sliceEnd;
  }

  stepBackward(): boolean {
    const { before, after, isEarliest } = this;
    for (let work = 0; work < WORK_PER_SLICE && this.kept > 0; work++) {
      const last = this.minEnd - 1;
      if ((isEarliest[last >>> 3]! & (1 << (last & 7))) === 0) this.minEnd--;
      else if (before[this.end - 1] !== after[this.kept - 1]) work += this.tryCandidate();
      else {
        this.end--;
        this.kept--;
        this.minEnd--;
      }
    }
    return this.kept > 0;
  }

  finish(): Removal[] {
    if (this.end > 0) this.dropFrom(0);
    this.flush();
    return this.removals;
  }

  /** Tries one end for the run before a gap, and drops the gap if that was the last try. Returns the bytes compared. */
  private tryCandidate(): number {
    const { before, after, kept, minEnd, best } = this;
    const next = this.candidate ?? this.end - 1;
    // The forward pass has usually found the right run before a long gap.
    const end = best.bytes > 0 && best.end - next > LOOKAHEAD * best.bytes ? minEnd : next;
    const maxBytes = Math.min(kept, LONG_RUN_BYTES);
    let bytes = 0;
    while (bytes < maxBytes && before[end - 1 - bytes] === after[kept - 1 - bytes]) bytes++;
    if (bytes > best.bytes) {
      best.end = end;
      best.bytes = bytes;
    }
    this.candidate = end - 1;
    if (end === minEnd || bytes === maxBytes) {
      this.dropFrom(best.end);
      this.candidate = undefined;
      best.bytes = 0;
    }
    return bytes;
  }

  private dropFrom(start: number): void {
    if ((this.bounds[0] ?? 0) - start > MAX_FILTER_BYTES) this.flush();
    this.bounds.push(this.end, start);
    this.end = start;
  }

  /** A single gap becomes a plain splice, which may have any length. */
  private flush(): void {
    const bounds = this.bounds.toReversed();
    const [offset, end] = [bounds[0], bounds.at(-1)];
    if (offset === undefined || end === undefined) return;
    const writer = new ByteWriter(2 * bounds.length);
    for (let i = 1; i < bounds.length - 1; i++) writer.varint(bounds[i]! - bounds[i - 1]!);
    const plain = { offset, removedBytes: end - offset, value: writer.written() };
    this.removals.push(bounds.length > 2 ? { ...plain, isFilter: true } : plain);
    this.bounds = [];
  }
}
