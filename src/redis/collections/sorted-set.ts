/**
 * Stores a sorted set as its members ordered by score, and by their bytes for equal scores, plus one field with the
 * score of each member.
 *
 *   element := score(8 bytes) member          in the B-tree (order/counted-btree.ts)
 *   'm' member := score(8 bytes)              fields
 *
 * Encoded scores compare bytewise as the numbers do, because a double without its sign compares like an integer.
 */
import { concatBytes, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { type CollectionDraft, openCollection, type Order, type Steps } from './collection-draft.js';
import { CountedBTree } from '../../order/counted-btree.js';
import { announce, ITEMS_A_PIECE, mapPaced } from '../exec/pacing.js';

export interface ScoredMember {
  readonly member: Uint8Array;
  readonly score: number;
}

const SCORE_BYTES = 8;
const MEMBER = 'm';
const BYTES = new Uint8Array(SCORE_BYTES);
const BITS = new DataView(BYTES.buffer);

/** Encodes a score. Negative zero is encoded as zero. */
export function scoreBytes(score: number): Uint8Array<ArrayBuffer> {
  BITS.setFloat64(0, score === 0 ? 0 : score);
  turnOver(BITS.getInt32(0) < 0);
  return BYTES.slice();
}

/** @param bytes Bytes that begin with an encoded score. */
export function scoreIn(bytes: Uint8Array): number {
  for (let i = 0; i < SCORE_BYTES; i++) BYTES[i] = bytes[i] ?? 0;
  turnOver(BITS.getInt32(0) >= 0);
  return BITS.getFloat64(0);
}

/** Flips all bits of a negative number, and otherwise only the sign bit. */
function turnOver(isNegative: boolean): void {
  BITS.setInt32(0, BITS.getInt32(0) ^ (isNegative ? -1 : 1 << 31));
  if (isNegative) BITS.setInt32(4, ~BITS.getInt32(4));
}

const elementOf = ({ member, score }: ScoredMember): Uint8Array => concatBytes([scoreBytes(score), member]);
const scoredIn = (element: Uint8Array): ScoredMember => ({
  member: element.subarray(SCORE_BYTES),
  score: scoreIn(element),
});

/** Returns the name of the field that holds a member's score. */
export const fieldOf = (member: Uint8Array): Uint8Array => fromLatin1(MEMBER + toLatin1(member));

/** Returns a view of the member whose score a field holds, or undefined if the field belongs to the B-tree. */
export function memberIn(field: Uint8Array): Uint8Array | undefined {
  return field[0] === MEMBER.charCodeAt(0) ? field.subarray(1) : undefined;
}

export class SortedSet {
  readonly key: Uint8Array;
  /** Exposed only for `openCollection`. */
  readonly draft: CollectionDraft;
  readonly order: Order;

  private constructor(draft: CollectionDraft, order: Order) {
    this.key = draft.key;
    this.draft = draft;
    this.order = order;
  }

  static open(key: Uint8Array): Steps<SortedSet> {
    return openCollection(key, 'zset', SortedSet.read);
  }

  private static *read(this: void, draft: CollectionDraft): Steps<SortedSet> {
    return new SortedSet(draft, yield* CountedBTree.open(draft, { isSorted: true }));
  }

  get count(): number {
    return this.order.count;
  }

  /** Returns the scores in the order of `members`, with undefined for missing members. */
  *scoresOf(members: readonly Uint8Array[]): Steps<(number | undefined)[]> {
    const names = members.map((member) => MEMBER + toLatin1(member));
    yield* this.draft.read(names);
    const scores: (number | undefined)[] = [];
    for (const name of names) {
      const bytes = yield* this.draft.get(name);
      scores.push(bytes && scoreIn(bytes));
    }
    return scores;
  }

  /** @param old The member's current score. */
  *put({ member, score }: ScoredMember, old: number | undefined): Steps<void> {
    if (old !== undefined) yield* this.removeOne({ member, score: old });
    const element = elementOf({ member, score });
    yield* this.order.insert(yield* this.order.rankOf(element), element);
    this.draft.set(MEMBER + toLatin1(member), scoreBytes(score));
  }

  /**
   * Fills a newly created set.
   * @param members The members in sorted order.
   */
  *fill(members: readonly ScoredMember[]): Steps<void> {
    for (const scored of members) {
      yield* this.order.insert(this.count, elementOf(scored));
      this.draft.set(MEMBER + toLatin1(scored.member), scoreBytes(scored.score));
      if (this.count % ITEMS_A_PIECE === 0) yield;
    }
  }

  *removeOne(scored: ScoredMember): Steps<void> {
    const place = yield* this.rankOf(scored);
    yield* this.remove(place, place + 1);
  }

  /** Removes and returns the members from rank `from` up to but excluding `to`. */
  *remove(from: number, to: number): Steps<ScoredMember[]> {
    const removed = (yield* this.order.remove(from, to)).map(scoredIn);
    for (const { member } of removed) this.draft.delete(MEMBER + toLatin1(member));
    return removed;
  }

  *slice(from: number, to: number): Steps<ScoredMember[]> {
    yield* announce(Math.min(to, this.count) - from);
    return yield* mapPaced(yield* this.order.slice(from, to), scoredIn);
  }

  rankOf(scored: ScoredMember): Steps<number> {
    return this.order.rankOf(elementOf(scored));
  }

  /** Returns the number of members with a lower score or, with `andThis`, a lower or equal score. */
  placeOfScore(score: number, andThis: boolean): Steps<number> {
    const bytes = scoreBytes(score);
    // All that have it are before the next number.
    for (let at = SCORE_BYTES - 1, carries = andThis; carries; at--) {
      bytes[at] = (bytes[at] ?? 0) + 1;
      carries = bytes[at] === 0;
    }
    return this.order.rankOf(bytes);
  }

  *save(): Steps<void> {
    this.order.save();
    yield* this.draft.save();
  }
}
