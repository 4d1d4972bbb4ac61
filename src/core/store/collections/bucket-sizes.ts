/**
 * This module decides how many buckets a collection should have. A change rewrites whole buckets, so they should be
 * small, but each costs a record header, a copy of the key and an index entry. Replicas in raft mode decide by these
 * rules, so they are part of the format.
 */
import type { SegmentLayout } from '../segments/layout.js';
import { type BucketTables, PAGE_SPREAD } from './bucket-tables.js';
import type { SweepSchedule } from './field-expiry.js';

/** The maximum number of large buckets that one field accounts for. */
const MAX_BUCKETS = 8;
/** The bucket count from which buckets grow with their number, before cluster version 5. */
export const GROWING_FROM_BUCKETS = 1024;
/** The `conversionBytes` of a whole request. They are a small part of what it may write, so that it is not refused. */
export const CONVERSION_BYTES = 256 * 1024;
const MIN_BUCKET_BYTES = 224;
/** The overhead of a bucket in addition to the key. */
const RECORD_OVERHEAD_BYTES = 26;
/** With fewer fields in the average bucket, many would be empty. */
const MIN_FIELDS = 4;
/** If the key makes small buckets larger than this, pages share them. */
const SHARING_FROM_BYTES = 300;

export interface HashCounts extends BucketTables {
  readonly fieldCount: number;
  /** The total size of the fields. */
  readonly valueBytes: number;
  /** The total `weightOf` the field table. */
  readonly weight: number;
  /** The total `pageWeightOf` the page table. */
  readonly pageWeight: number;
  /** The part of `valueBytes` that is in overflow records (overflow.ts). */
  readonly overflowBytes: number;
  /** The position from which the next overflow records are numbered. */
  readonly nextOverflow: number;
  /** Set for a hash that may have expiring fields. */
  readonly sweep?: SweepSchedule | undefined;
}

export interface BucketRules {
  /** The wall-clock time by which fields expire. */
  readonly nowMs: number;
  /** Earlier expiry times are stored as this one, which is 0 unless expiry is paused (log/expiry-pause.ts). */
  readonly earliestExpiryMs: number;
  /** The target size of a bucket of large fields, and of every bucket before cluster version 8. */
  readonly largeBytes: number;
  /** The target size of a bucket of small fields, or undefined before cluster version 8. */
  readonly smallBytes: number | undefined;
  /** The bucket count from which buckets grow with their number. */
  readonly growingFrom: number;
  /** Whether the collection is paged once it is large. */
  readonly hasPages: boolean;
  /** The size above which a field gets overflow records, or Infinity before cluster version 9. */
  readonly overflowAboveBytes: number;
  /** The bytes of a field in one overflow record. */
  readonly overflowPieceBytes: number;
  /** The bytes that a change may rewrite only to make large buckets small. */
  readonly conversionBytes: number;
  /** Whether buckets may be split by a change that adds nothing, which takes a little memory. */
  readonly memory: { readonly hasHeadroom: boolean };
}

/** @param key The key that each of the collection's records carries. */
export function largeBytesFor({ fragmentAboveBytes }: SegmentLayout, key: Uint8Array): number {
  return Math.max(fragmentAboveBytes / 16, 4 * key.length);
}

/** Returns the size at which the overhead of a bucket is a sixth. */
export function smallBytesFor(largeBytes: number, key: Uint8Array): number {
  return Math.min(largeBytes, Math.max(MIN_BUCKET_BYTES, 6 * (key.length + RECORD_OVERHEAD_BYTES)));
}

/** A large field accounts for several buckets, so that few fields share a bucket with it. */
export function weightOf(fieldBytes: number, largeBytes: number): number {
  return Math.min(fieldBytes, MAX_BUCKETS * largeBytes);
}

/** Returns the number of buckets that a page accounts for. */
export function pageWeightOf(fieldBytes: number, largeBytes: number): number {
  return Math.ceil(weightOf(fieldBytes / 2, largeBytes) / largeBytes);
}

/**
 * Returns the maximum number of splits or merges of large buckets for a change to fields of these sizes. It is about
 * twice what is needed, so that skipped steps are made up.
 */
export function stepsFor(changedBytes: readonly number[], largeBytes: number): number {
  let weight = 0;
  for (const bytes of changedBytes) weight += weightOf(bytes, largeBytes);
  return 2 + Math.ceil((2 * weight) / largeBytes);
}

/** Returns 1 if the field table should gain a bucket, -1 if it should lose one, and otherwise 0. */
export function planFieldTable({ buckets, pageBuckets, weight, fieldCount }: HashCounts, rules: BucketRules): number {
  const { largeBytes, smallBytes } = rules;
  let targetBytes = largeBytes * Math.max(1, buckets / rules.growingFrom);
  // A small collection stays one record, which keeps its fields in insertion order.
  if (smallBytes !== undefined && buckets + pageBuckets > 1) {
    targetBytes = Math.min(largeBytes, Math.max(smallBytes, (MIN_FIELDS * weight) / Math.max(1, fieldCount)));
    if (pageBuckets === 0 && weight <= largeBytes) return -1;
  }
  if (weight > (buckets + 1) * targetBytes) return 1;
  return buckets === 1 || 2 * weight > buckets * targetBytes ? 0 : -1;
}

/** Works like `planFieldTable`, for the page table. */
export function planPageTable({ pageBuckets, pageWeight }: HashCounts, { smallBytes = 0 }: BucketRules): number {
  const wanted = (pageWeight * PAGE_SPREAD) / Math.max(1, smallBytes / SHARING_FROM_BYTES);
  if (pageBuckets < Math.floor(wanted)) return 1;
  return pageBuckets > 1 + 1.5 * wanted ? -1 : 0;
}

/** Returns whether a list, sorted set or stream has outgrown one record. The margin is for a full root page. */
export function needsPaging({ buckets, valueBytes }: HashCounts, { largeBytes }: BucketRules): boolean {
  return buckets > 1 || valueBytes > 1.125 * largeBytes;
}

/** Returns whether a paged collection should be one record again. */
export function fitsOneRecord({ buckets, pageBuckets, valueBytes }: HashCounts, { largeBytes }: BucketRules): boolean {
  return 2 * valueBytes <= largeBytes && buckets + pageBuckets <= 2 * MAX_BUCKETS;
}
