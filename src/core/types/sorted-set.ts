/**
 * Stores a sorted set as its members ordered by score, and by their bytes for equal scores, plus one field with the
 * score of each member. A small set is *compact*: it has no such fields, and its one page is searched instead. As in
 * Redis, a set that has outgrown that form does not return to it, because a scan may be in progress.
 *
 *   element := score(8 bytes) member          in the B-tree (counted-btree.ts)
 *   'm' member := score(8 bytes)              fields
 *
 * Encoded scores compare bytewise as the numbers do, because a double without its sign compares like an integer.
 */
import { bytesEqual, ByteSlab, compareBytes, fromLatin1, toLatin1 } from '../../base/bytes.js';
import {
  withUpFrontYields,
  finished,
  forEachPaced,
  forEachSlice,
  ITEMS_PER_SLICE,
  mapPaced,
  type Paced,
  sortPaced,
} from '../../base/paced.js';
import { PackedStrings } from '../../base/packed-strings.js';
import type { Field } from '../../protocol/fields.js';
import type { CollectionFields, Keyspace, OpenCollection } from '../store/keyspace.js';
import { CountedBTree, ONE_PAGE_BYTES } from './counted-btree.js';
import type { Page } from './page.js';
import type { RankRange } from './read-ahead.js';
import { ROOT_NAME, TreeRoot } from './tree-root.js';

export interface ScoredMember {
  readonly member: Uint8Array;
  readonly score: number;
}

export interface ScoreChange extends ScoredMember {
  /** The member's stored score. */
  readonly old: number | undefined;
}

/** Each member may need a bucket and a page of its own, so fewer than usual are handled between two pauses. */
export const MEMBERS_PER_SLICE = ITEMS_PER_SLICE / 4;

const SCORE_BYTES = 8;
const MEMBER = 'm';
const BYTES = new Uint8Array(SCORE_BYTES);
const BITS = new DataView(BYTES.buffer);
const SLAB = new ByteSlab();

/** Encodes a score. Negative zero is encoded as zero. */
export function scoreBytes(score: number): Uint8Array<ArrayBuffer> {
  encodeScore(score);
  const bytes = SLAB.take(SCORE_BYTES);
  bytes.set(BYTES);
  return bytes;
}

function encodeScore(score: number): void {
  BITS.setFloat64(0, score === 0 ? 0 : score);
  flipBits(BITS.getInt32(0) < 0);
}

/** @param bytes Bytes that begin with an encoded score. */
export function scoreIn(bytes: Uint8Array): number {
  for (let i = 0; i < SCORE_BYTES; i++) BYTES[i] = bytes[i] ?? 0;
  flipBits(BITS.getInt32(0) >= 0);
  return BITS.getFloat64(0);
}

/** Flips all bits of a negative number, and otherwise only the sign bit. */
function flipBits(isNegative: boolean): void {
  BITS.setInt32(0, BITS.getInt32(0) ^ (isNegative ? -1 : 1 << 31));
  if (isNegative) BITS.setInt32(4, ~BITS.getInt32(4));
}

function elementOf({ member, score }: ScoredMember): Uint8Array {
  const element = SLAB.take(SCORE_BYTES + member.length);
  encodeScore(score);
  element.set(BYTES);
  element.set(member, SCORE_BYTES);
  return element;
}

const scoredIn = (element: Uint8Array): ScoredMember => ({
  member: element.subarray(SCORE_BYTES),
  score: scoreIn(element),
});

/**
 * Returns the scores of members, with undefined for a missing one, without opening the set.
 * @param read Returns the values of fields. It is called once.
 */
export function readScores(
  members: readonly Uint8Array[],
  read: (names: readonly Uint8Array[]) => readonly (Uint8Array | null)[],
): (number | undefined)[] {
  const values = read([...members.map((member) => fromLatin1(MEMBER + toLatin1(member))), ROOT_NAME]);
  const page = compactPageIn(values[members.length]);
  return members.map((member, i) => {
    const value = values[i];
    return value ? scoreIn(value) : page && scoreOnPage(page, member);
  });
}

export function isMemberField(name: Uint8Array): boolean {
  return name[0] === MEMBER.charCodeAt(0);
}

/** Returns views of the members that a field stands for. Each member of a set belongs to exactly one field. */
export function membersIn({ name, value }: Field): readonly ScoredMember[] {
  if (isMemberField(name)) return [{ member: name.subarray(1), score: scoreIn(value) }];
  const page = bytesEqual(name, ROOT_NAME) ? compactPageIn(value) : undefined;
  return page === undefined ? [] : Array.from({ length: page.length }, (_, i) => scoredIn(page.element(i)));
}

function compactPageIn(root: Uint8Array | null | undefined): Page | undefined {
  const { form, page } = new TreeRoot(root);
  return form === 'compact' ? page : undefined;
}

function scoreOnPage(page: Page, member: Uint8Array): number | undefined {
  const index = page.indexOfSuffix(member, SCORE_BYTES);
  return index < 0 ? undefined : scoreIn(page.element(index));
}

const SORTED = { isSorted: true, mayTruncate: true, rootBytes: ONE_PAGE_BYTES };
const decode = (fields: CollectionFields): SortedSet => new SortedSet(fields);

/** Compares members by score, then by their bytes. */
export function inOrder(a: ScoredMember, b: ScoredMember): number {
  return a.score === b.score ? compareBytes(a.member, b.member) : a.score - b.score;
}

export class SortedSet implements OpenCollection {
  readonly key: Uint8Array;
  private readonly fields: CollectionFields;
  private readonly tree: CountedBTree;

  constructor(fields: CollectionFields) {
    this.key = fields.key;
    this.fields = fields;
    this.tree = new CountedBTree(fields, SORTED);
  }

  static open(keyspace: Keyspace, key: Uint8Array): SortedSet {
    return keyspace.open(key, 'zset', decode);
  }

  get isReusable(): boolean {
    return this.tree.isReusable;
  }

  get count(): number {
    return this.tree.count;
  }

  /** Returns undefined for a missing member. */
  scoreOf(member: Uint8Array): number | undefined {
    if (this.tree.isOnePage) return scoreOnPage(this.tree.pageAt(0).page, member);
    const bytes = this.fields.get(MEMBER + toLatin1(member));
    return bytes && scoreIn(bytes);
  }

  /** Announces members whose scores will be read, so that one round trip fetches them all. */
  readAhead(members: () => readonly Uint8Array[]): void {
    if (!this.tree.isOnePage) this.fields.readAhead?.(members().map((member) => MEMBER + toLatin1(member)));
  }

  /** Works like `readAhead`, for members by rank. */
  readRanksAhead(ranges: Iterable<RankRange>): Paced<void> {
    return this.tree.readAhead(ranges);
  }

  at(rank: number): ScoredMember | undefined {
    const element = this.tree.at(rank);
    return element && scoredIn(element);
  }

  *slice(from: number, to: number): Paced<ScoredMember[]> {
    return yield* mapPaced(
      yield* withUpFrontYields(Math.min(to, this.count) - from, this.tree.slice(from, to)),
      scoredIn,
    );
  }

  /** Works like `slice`, without the scores. */
  members(from: number, to: number): Paced<Uint8Array[]> {
    return withUpFrontYields(Math.min(to, this.count) - from, this.tree.slice(from, to, SCORE_BYTES));
  }

  /** Works like `members` for a range that needs no pause, and otherwise returns undefined. */
  tryPacked(from: number, to: number): PackedStrings | undefined {
    const found = new PackedStrings(SCORE_BYTES);
    return to - from <= ITEMS_PER_SLICE && this.tree.collect(from, to, found) ? found : undefined;
  }

  rankOf(scored: ScoredMember): number {
    return this.tree.rankOf(elementOf(scored));
  }

  /** Returns the number of members with a lower score or, with `isInclusive`, a lower or equal score. */
  rankOfScore(score: number, isInclusive: boolean): number {
    const bytes = scoreBytes(score);
    // All members with this score sort before the next higher encoding.
    for (let at = SCORE_BYTES - 1, carries = isInclusive; carries; at--) {
      bytes[at] = (bytes[at] ?? 0) + 1;
      carries = bytes[at] === 0;
    }
    return this.tree.rankOf(bytes);
  }

  /** @param old The member's current score. */
  put(scored: ScoredMember, old: number | undefined): void {
    const { tree } = this;
    this.maybeConvert();
    if (old !== undefined) tree.delete(elementOf({ member: scored.member, score: old }));
    const wasCompact = tree.form === 'compact';
    tree.add(elementOf(scored));
    if (!wasCompact) this.index(scored);
    else this.maybeIndexAll();
  }

  /** Works like `put` for distinct members, page by page. */
  *putAll(changes: readonly ScoreChange[]): Paced<void> {
    if (changes.length === 0) return;
    this.maybeConvert();
    const outdated: ScoredMember[] = [];
    yield* forEachPaced(changes, ({ member, old }) => old === undefined || outdated.push({ member, score: old }));
    yield* this.deleteAll(outdated);
    const sorted = yield* sortPaced<ScoredMember>(changes, inOrder);
    yield* this.count === 0 ? this.fill(sorted) : forEachSlice(sorted, MEMBERS_PER_SLICE, (some) => this.addAll(some));
  }

  /** @param members In sorted order. None of them is in the tree. */
  private addAll(members: readonly ScoredMember[]): void {
    const wasCompact = this.tree.form === 'compact';
    const elements = members.map(elementOf);
    this.tree.addAll(elements);
    if (wasCompact) this.maybeIndexAll();
    else this.indexAll(elements);
  }

  /** Removes distinct members from the tree, and leaves their fields. */
  private *deleteAll(members: readonly ScoredMember[]): Paced<void> {
    const { tree } = this;
    if (members.length === tree.count) return void (yield* tree.erase(0, tree.count));
    const sorted = yield* sortPaced(members, inOrder);
    yield* forEachSlice(sorted, MEMBERS_PER_SLICE, (some) => tree.deleteAll(some.map(elementOf)));
  }

  /** Gives each member its field once a compact set has outgrown its page. */
  private maybeIndexAll(): void {
    const { tree } = this;
    if (tree.isOnePage) return;
    if (tree.form === 'compact') tree.convertTo('separated');
    this.indexAll(finished(tree.slice(0, this.count)));
  }

  private indexAll(elements: readonly Uint8Array[]): void {
    for (const element of elements)
      this.fields.set(MEMBER + toLatin1(element.subarray(SCORE_BYTES)), element.subarray(0, SCORE_BYTES));
  }

  private index({ member, score }: ScoredMember): void {
    this.fields.set(MEMBER + toLatin1(member), scoreBytes(score));
  }

  private unindex(member: Uint8Array): void {
    if (this.tree.form !== 'compact') this.fields.delete(MEMBER + toLatin1(member));
  }

  /** Gives a new set, or one of an earlier cluster version, its current form. */
  private maybeConvert(): void {
    const { tree } = this;
    if (tree.form !== 'plain' || !this.fields.allowsCompactTrees) return;
    if (!tree.isOnePage) return tree.convertTo('separated');
    if (this.count > 0) for (const member of finished(this.members(0, this.count))) this.unindex(member);
    tree.convertTo('compact');
  }

  /**
   * Fills a newly created set.
   * @param members The members in sorted order.
   */
  *fill(members: readonly ScoredMember[]): Paced<void> {
    if (members.length === 0) return;
    this.maybeConvert();
    // The form of the set is settled once it has outgrown one page.
    let count = 0;
    for (let bytes = 0; count < members.length && bytes <= 2 * ONE_PAGE_BYTES; count++)
      bytes += Math.min(ONE_PAGE_BYTES, SCORE_BYTES + (members[count]?.member.length ?? 0));
    this.addAll(members.slice(0, count));
    yield* forEachSlice(members.slice(count), ITEMS_PER_SLICE, (some) => this.appendAll(some.map(elementOf), false));
  }

  /**
   * Works like `fill`, for a set that replaces one which was not compact. It is not compact either, because a scan may
   * be in progress.
   */
  *rebuild(members: readonly ScoredMember[]): Paced<void> {
    if (this.fields.allowsCompactTrees) this.tree.convertTo('separated');
    yield* this.fill(members);
  }

  /**
   * Adds members that sort after all others to a set that is not compact.
   * @param elements In ascending order. Each is an encoded score, followed by its member.
   * @param shortensSeparators Whether a plain set takes the form `separated` once it outgrows one page.
   */
  appendAll(elements: readonly Uint8Array[], shortensSeparators: boolean): void {
    const { tree } = this;
    const converts = shortensSeparators && tree.form === 'plain';
    if (converts) tree.convertTo('separated');
    tree.appendAll(elements);
    if (converts && tree.isOnePage) tree.convertTo('plain');
    this.indexAll(elements);
  }

  /** Removes those of the members that exist, page by page. */
  *removeAll(members: readonly Uint8Array[]): Paced<void> {
    const found: ScoredMember[] = [];
    yield* forEachSlice(members, MEMBERS_PER_SLICE, (some) => {
      this.readAhead(() => some);
      for (const member of some) {
        const score = this.scoreOf(member);
        if (score === undefined) continue;
        // A repeated member must not be found again, and a single page is searched instead of the fields.
        if (this.tree.isOnePage) this.tree.delete(elementOf({ member, score }));
        else found.push({ member, score });
        this.unindex(member);
      }
    });
    if (found.length > 0) yield* this.deleteAll(found);
  }

  /** Removes and returns the members from rank `from` up to but excluding `to`. */
  *remove(from: number, to: number): Paced<ScoredMember[]> {
    const removed = yield* mapPaced(yield* this.tree.remove(from, to), scoredIn);
    yield* forEachPaced(removed, ({ member }) => this.unindex(member));
    return removed;
  }

  save(): void {
    this.tree.save();
    this.fields.save();
  }
}
