/**
 * This module assigns the fields of a large collection to buckets. Hashes and sets have only the *field table*, which
 * is addressed by the hash of a name (buckets.ts). From cluster version 8 on, a list, sorted set or stream is *paged*,
 * and has two more tables:
 *
 * - The *root bucket* holds the fields that nearly every write changes. It is stored in the head, which every write
 *   replaces anyway, unless it is too large for that.
 * - The *page table* holds the pages of the B-trees (types/). It also uses linear hashing, but on the page number, so
 *   consecutive pages get a record each, and the table shrinks without a free list.
 *
 * A collection that was large before it became paged is *mixed*: a field stays in the field table until it is written.
 * Replicas in raft mode decide by these rules, so they are part of the format.
 */
import { bucketOf } from './buckets.js';

/** The maximum number of buckets in the field table. Their IDs start at 0. */
export const MAX_BUCKETS = 2 ** 24;
export const ROOT_BUCKET = MAX_BUCKETS;
export const FIRST_PAGE_BUCKET = ROOT_BUCKET + 1;
export const MAX_PAGE_BUCKETS = 2 ** 23 - 1;

/** The root of a collection's main B-tree. */
export const ROOT_FIELD = 'r';
/** The counters of a stream. */
export const STATE_FIELD = 's';
/** A page is named by this letter and its decimal number. The trees of a consumer group have a prefix like `o7:`. */
export const PAGE_FIELD = 'p';

const codeOf = (letter: string): number => letter.charCodeAt(0);
const [ROOT, STATE, PAGE, COLON, ZERO] = [
  codeOf(ROOT_FIELD),
  codeOf(STATE_FIELD),
  codeOf(PAGE_FIELD),
  codeOf(':'),
  codeOf('0'),
];
const GROUP_TREES: readonly number[] = ['o', 'x', 'u'].map(codeOf);
const MAX_DIGITS = 15;
/**
 * Page numbers are multiplied by an irrational number just above 1. Neighbours stay neighbours, and the pages that
 * survive a periodic workload do not gather in a few buckets.
 */
export const PAGE_SPREAD = 1.0386271243;

export interface BucketTables {
  /** The number of buckets in the field table. */
  readonly buckets: number;
  /** The number of buckets in the page table, or 0 if the collection is not paged. */
  readonly pageBuckets: number;
  /** Whether the field table may still hold fields that belong in the other tables. */
  readonly isMixed: boolean;
}

export interface NameHash {
  tagOf(name: Uint8Array): number;
}

/** Returns the tag of a page, or undefined if the name is not that of a page. */
export function pageTagOf(name: Uint8Array): number | undefined {
  let at = 0;
  let tree = 0;
  if (name[0] !== PAGE) {
    if (!GROUP_TREES.includes(name[0] ?? 0)) return undefined;
    at = name.indexOf(COLON) + 1;
    if (name[at] !== PAGE) return undefined;
    for (let i = 0; i < at; i++) tree = Math.imul(tree ^ (name[i] ?? 0), 0x9e3779b1) >>> 3;
  }
  if (name.length - at > 1 + MAX_DIGITS) return undefined;
  let number = 0;
  while (++at < name.length) {
    const digit = (name[at] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    number = 10 * number + digit;
  }
  return (tree + Math.floor((number - 1) * PAGE_SPREAD)) | 0;
}

/** Returns the root bucket or page bucket in which a field belongs, or undefined if it belongs in the field table. */
export function pagedBucketOf({ pageBuckets }: BucketTables, name: Uint8Array): number | undefined {
  if (pageBuckets === 0) return undefined;
  if (name.length === 1) return name[0] === ROOT || name[0] === STATE ? ROOT_BUCKET : undefined;
  const tag = pageTagOf(name);
  return tag === undefined ? undefined : FIRST_PAGE_BUCKET + bucketOf(tag, pageBuckets);
}

export function hashedBucketOf({ buckets }: BucketTables, hash: NameHash, name: Uint8Array): number {
  return buckets === 1 ? 0 : bucketOf(hash.tagOf(name), buckets);
}

/** Returns the buckets that may hold these fields. */
export function bucketsWith(tables: BucketTables & NameHash, names: readonly Uint8Array[]): ReadonlySet<number> {
  const found = new Set<number>();
  for (const name of names) {
    const paged = pagedBucketOf(tables, name);
    if (paged !== undefined) found.add(paged);
    if (paged === undefined || tables.isMixed) found.add(hashedBucketOf(tables, tables, name));
  }
  return found;
}

/** Returns the number of buckets of all kinds. */
export function bucketCount({ buckets, pageBuckets }: BucketTables): number {
  return pageBuckets === 0 ? buckets : buckets + 1 + pageBuckets;
}

/** Returns the ID of a bucket, given its index below `bucketCount`. */
export function bucketAt({ buckets }: BucketTables, index: number): number {
  return index < buckets ? index : ROOT_BUCKET + index - buckets;
}

export function hasBucket({ buckets, pageBuckets }: BucketTables, bucket: number): boolean {
  return bucket < ROOT_BUCKET ? bucket < buckets : pageBuckets > 0 && bucket < FIRST_PAGE_BUCKET + pageBuckets;
}
