/**
 * This module defines how a store has its records compressed (docs/internals/storage.md). Only the primary or leader
 * compresses, and the other nodes receive the result through the log (I69).
 */
import { EXPIRING_HASH } from '../../../protocol/collection.js';
import type { SegmentLayout } from '../segments/layout.js';
import { RECORD_COLLECTION, RECORD_VALUE, type RecordKind } from '../segments/record.js';

/** The value of a record as it is stored. */
export interface StoredForm {
  readonly bytes: Uint8Array;
  readonly isCompressed: boolean;
}

export interface RewrittenRecord {
  /** The number of a fragment or bucket, or undefined for the only record of a key. */
  readonly number: number | undefined;
  /** One form, or one for each page or block if a fragment is divided (segments/extents.ts). */
  readonly forms: readonly StoredForm[];
}

/** The new forms of some records of one key. */
export interface Rewrite {
  readonly key: Uint8Array;
  readonly records: readonly RewrittenRecord[];
}

/** The compression of large strings (blocks.ts). */
export interface BlockCompression {
  /**
   * Returns the forms of a part of the key's value, or undefined if none was worth an attempt. Consecutive blocks that
   * stay uncompressed are one view of `content`.
   */
  blocksOf(key: Uint8Array, content: Uint8Array): readonly StoredForm[] | undefined;
  /** Works like `RecordCompression.compress`, with another limit than the size of a small record. */
  compress(value: Uint8Array, maxBytes: number): Uint8Array | undefined;
}

export interface RecordCompression {
  readonly blocks: BlockCompression;
  /** Whether `compress` may be used while a request is executed. In raft mode every replica executes it, so it may not. */
  readonly isImmediate: boolean;
  /** Whether deferred records are due. */
  readonly isUrgent: boolean;
  /** Returns whether the records of this key are to be compressed. */
  isWantedFor(key: Uint8Array): boolean;
  /** Returns the compressed value, or undefined if it is better left uncompressed. */
  compress(value: Uint8Array): Uint8Array | undefined;
  /** Has the record with this index tag compressed soon. It changes nothing in the store. */
  defer(tag: number, bytes: number): void;
  /** Reports that there was no space for a rewrite, so that its records are found again. */
  onRefused(): void;
}

/**
 * Returns the minimum size of a bucket to compress, which is 352 bytes in the standard layout. It excludes the pages of
 * sorted sets and the buckets of small fields. A command uses several of those, and would take 40% more CPU time.
 */
export function minCompressedBucketBytes({ fragmentAboveBytes }: SegmentLayout): number {
  return (fragmentAboveBytes * 11) / 512;
}

/**
 * Returns whether the first record of a key may be compressed. Heads and the expiry times of fields are read by
 * replicas, which need no dictionaries.
 */
export function mayBeCompressed(kind: RecordKind, collectionNumber: number): boolean {
  return kind === RECORD_VALUE || (kind === RECORD_COLLECTION && collectionNumber !== EXPIRING_HASH);
}
