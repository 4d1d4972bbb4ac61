/** This module reads a stored collection in place. */
import { concatBytes, EMPTY_BYTES } from '../../base/bytes.js';
import type { FieldReader } from '../requests.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { RECORD_HASH_HEAD, type RecordView } from '../segments/record.js';
import { BucketRecords, numberOf, pieceCountIn } from './bucket-records.js';
import { largeBytesFor, weightOf } from './bucket-sizes.js';
import { bucketAt, bucketCount, hashedBucketOf, pagedBucketOf, ROOT_BUCKET } from './bucket-tables.js';
import { FieldCursor, valueIn } from './fields.js';
import type { BucketSource } from './hash-draft.js';
import { decodeHashHead, type HashHead } from './hash-head.js';

/** The number of verified buckets that are remembered, which covers what a small write has read before. */
const REMEMBERED_BUCKETS = 8;

/** A stored collection. It is valid until the next change to the store. */
export class StoredHash implements BucketSource, FieldReader {
  readonly version: number = 0;
  /** The expiry time, or 0 if the collection never expires. */
  readonly expiresAtMs: number = 0;
  /** The head and the bucket records, or undefined for a small collection. */
  readonly head: HashHead | undefined;
  readonly records: BucketRecords | undefined;
  readonly buckets: number = 1;
  readonly pageBuckets: number = 0;
  readonly isMixed: boolean = false;
  readonly fieldCount: number = 0;
  readonly valueBytes: number = 0;
  readonly weight: number = 0;
  readonly pageWeight: number = 0;
  /** Whether `read` verifies each bucket, because nothing has done so before (segments-needed.ts). */
  verifies = false;
  private readonly partition: PartitionStore;
  /** The fields of a small collection. */
  private readonly fields: Uint8Array = EMPTY_BYTES;
  private verified: Verified | undefined;

  /** @param view The first record, or undefined for a collection that does not exist yet. */
  constructor(partition: PartitionStore, key: Uint8Array, view: RecordView | undefined) {
    this.partition = partition;
    if (view === undefined) return;
    this.version = view.version;
    this.expiresAtMs = view.expiresAtMs;
    if (view.kind === RECORD_HASH_HEAD) {
      const head = decodeHashHead(view);
      this.head = head;
      this.records = new BucketRecords(partition, key, head);
      this.buckets = head.buckets;
      this.pageBuckets = head.pageBuckets;
      this.isMixed = head.isMixed;
      this.fieldCount = head.fieldCount;
      this.valueBytes = head.valueBytes;
      this.weight = head.weight;
      this.pageWeight = head.pageWeight;
      return;
    }
    this.fields = view.value();
    this.valueBytes = this.fields.length;
    const largeBytes = largeBytesFor(partition.table.layout, key);
    for (const cursor = new FieldCursor(this.fields); cursor.next(); this.fieldCount++)
      this.weight += weightOf(cursor.sizeBytes, largeBytes);
  }

  tagOf(name: Uint8Array): number {
    return this.partition.hash.keyTag(name, 0, name.length);
  }

  field(name: Uint8Array): Uint8Array | null | undefined {
    const paged = pagedBucketOf(this, name);
    const value = paged === undefined ? null : this.fieldIn(paged, name);
    if (value !== null || (paged !== undefined && !this.isMixed)) return value;
    return this.fieldIn(hashedBucketOf(this, this, name), name);
  }

  private fieldIn(bucket: number, name: Uint8Array): Uint8Array | null | undefined {
    const fields = this.readIntact(bucket);
    return fields && (valueIn(fields, name) ?? null);
  }

  /** Returns a bucket's fields, which are borrowed if the bucket is a single record. */
  read(bucket: number): Uint8Array | undefined {
    return this.verifies ? this.readIntact(bucket) : (this.inFirstRecord(bucket) ?? this.readRecords(bucket, false));
  }

  /** It drops no damaged segment, so everything that was read before stays valid. */
  readIntact(bucket: number): Uint8Array | undefined {
    const inline = this.inFirstRecord(bucket);
    if (inline !== undefined) return inline;
    let count = 0;
    for (let known = this.verified; known !== undefined; known = known.next, count++)
      if (known.bucket === bucket) return known.fields;
    const fields = this.readRecords(bucket, true);
    if (fields !== undefined && count < REMEMBERED_BUCKETS) this.verified = { bucket, fields, next: this.verified };
    return fields;
  }

  private inFirstRecord(bucket: number): Uint8Array | undefined {
    return this.head === undefined ? this.fields : bucket === ROOT_BUCKET ? this.head.root : undefined;
  }

  private readRecords(bucket: number, verifies: boolean): Uint8Array | undefined {
    const { partition, records, head } = this;
    const { found } = partition;
    const own = records?.find(numberOf(bucket)) ?? 0;
    if (own === 0 || (verifies && !partition.isSound(own))) return undefined;
    if (pieceCountIn(found) === 0 && head?.pieces.has(bucket) !== true) return found.value();
    const pieces: (Uint8Array | undefined)[] = [];
    records?.eachOf(bucket, (location, _, hasFields) => {
      const isUsable = location !== 0 && (!verifies || partition.isSound(location));
      if (hasFields) pieces.push(isUsable ? found.value() : undefined);
    });
    return pieces.every((piece) => piece !== undefined) ? concatBytes(pieces) : undefined;
  }

  /** Returns whether the bucket is local and intact. Damaged data is dropped (PartitionStore.isReadable). */
  isReadable(bucket: number): boolean {
    return this.unreadableTags(bucket).length === 0;
  }

  /** Whether part of the collection is lost. */
  get isBroken(): boolean {
    for (let index = bucketCount(this) - 1; index >= 0; index--) if (this.hasLost(bucketAt(this, index))) return true;
    return false;
  }

  /** Returns whether part of the bucket is lost. */
  hasLost(bucket: number): boolean {
    const { partition, records } = this;
    let hasLost = false;
    records?.eachOf(bucket, (location) => {
      hasLost ||= location === 0 && partition.unsettled === 0;
    });
    return hasLost;
  }

  /** Returns the tags of the bucket's records that are not readable. */
  unreadableTags(bucket: number): readonly number[] {
    const { partition, records } = this;
    const tags: number[] = [];
    records?.eachOf(bucket, (location, number) => {
      if (location === 0 || !partition.isReadable(location)) tags.push(records.tagOf(number));
    });
    return tags;
  }
}

/** A linked list of buckets that have been read and verified. */
interface Verified {
  readonly bucket: number;
  readonly fields: Uint8Array;
  readonly next: Verified | undefined;
}
