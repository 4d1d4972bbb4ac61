/** This module reads a stored collection in place. */
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { KeyHash } from '../index/key-hash.js';
import type { FieldReader } from '../../../protocol/replies.js';
import type { Location } from '../segments/layout.js';
import type { RecordSource } from '../segments/partition-store.js';
import { RECORD_COLLECTION_HEAD, type RecordView } from '../segments/record.js';
import { BucketRecords } from './bucket-records.js';
import { largeBytesFor, weightOf } from './bucket-sizes.js';
import { bucketAt, bucketCount, bucketsWith, hashedBucketOf, pagedBucketOf, ROOT_BUCKET } from './bucket-tables.js';
import { bucketOf, scanPositionOf } from './buckets.js';
import type { BucketSource } from './collection-draft.js';
import { expiryIn, scheduleWith, soonestExpiryIn, type SweepSchedule } from './field-expiry.js';
import { type Field, FieldCursor, valueIn } from '../../../protocol/fields.js';
import type { StoredValue } from './hash-answers.js';
import { decodeHashHead, type HashHead } from './hash-head.js';
import { findOverflow, mayMatchName, numbersOf, type Stub, stubsIn } from './overflow.js';

const CACHE_CHAINS = 8;
const NO_CHAINS: readonly (Verified | undefined)[] = Array.from({ length: CACHE_CHAINS }, () => undefined);
/** The tags of very long names, because a request looks up each of its names many times. */
const LONG_NAMES = new WeakMap<Uint8Array, { readonly hash: KeyHash; readonly tag: number }>();

/** Expired fields are counted in hashes up to this size. In larger ones, that would make HLEN as slow as HGETALL. */
const MAX_COUNTED_BYTES = 64 * 1024;
/** The sweep of such a hash is due within this time after its earliest expiry. */
const SWEEP_DELAY_MS = 100;

/** A stored collection. It is valid until the next change to the store. */
export class StoredCollection implements BucketSource, FieldReader {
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
  readonly overflowBytes: number = 0;
  readonly nextOverflow: number = 0;
  readonly sweep: SweepSchedule | undefined;
  /** Whether `read` verifies each bucket, because nothing has done so before (records-needed.ts). */
  verifies = false;
  private readonly partition: RecordSource;
  /** The fields of a small collection. */
  private readonly fields: Uint8Array = EMPTY_BYTES;
  /** A hash table, since a Map would cost a small read more than it saves. */
  private verified: (Verified | undefined)[] | undefined;
  private verifiedCount = 0;

  /** @param view The first record, or undefined for a collection that does not exist yet. */
  constructor(partition: RecordSource, key: Uint8Array, view: RecordView | undefined) {
    this.partition = partition;
    if (view === undefined) return;
    this.version = view.version;
    this.expiresAtMs = view.expiresAtMs;
    if (view.kind === RECORD_COLLECTION_HEAD) {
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
      this.overflowBytes = head.overflowBytes;
      this.nextOverflow = head.nextOverflow;
      this.sweep = head.sweep;
      return;
    }
    this.fields = partition.contents.of(view);
    this.valueBytes = this.fields.length;
    if (view.hasExpiringFields) this.sweep = scheduleWith(undefined, soonestExpiryIn(this.fields), 1);
    const largeBytes = largeBytesFor(partition.table.layout, key);
    for (const cursor = new FieldCursor(this.fields); cursor.next(); this.fieldCount++)
      this.weight += weightOf(cursor.sizeBytes, largeBytes);
  }

  tagOf(name: Uint8Array): number {
    const { hash } = this.partition;
    if (name.length <= LIMITS.largeElementBytes) return hash.keyTag(name, 0, name.length);
    let known = LONG_NAMES.get(name);
    if (known?.hash !== hash) LONG_NAMES.set(name, (known = { hash, tag: hash.keyTag(name, 0, name.length) }));
    return known.tag;
  }

  field(name: Uint8Array): Uint8Array | null | undefined {
    if (this.sweep !== undefined || (this.overflowBytes > 0 && this.mayBeLarge(name))) return undefined;
    const value = this.storedValue(name);
    return value && !(value instanceof Uint8Array) ? concatBytes(value) : value;
  }

  fieldWithExpiry(name: Uint8Array): Field | null | undefined {
    const fields = this.overflowBytes > 0 ? undefined : this.readIntact(hashedBucketOf(this, this, name));
    if (fields === undefined) return undefined;
    const cursor = new FieldCursor(fields);
    if (!cursor.find(name)) return null;
    const { value, expiresAtMs } = cursor;
    return { name, value, expiresAtMs: expiresAtMs === Infinity ? undefined : expiresAtMs };
  }

  sample(at: number): Uint8Array | undefined {
    if (this.sweep !== undefined || this.overflowBytes > 0) return undefined;
    return this.readIntact(bucketOf(scanPositionOf(at | 0), this.buckets));
  }

  private mayBeLarge(name: Uint8Array): boolean {
    const isMatch = (stub: Stub): boolean =>
      stub.sizeBytes > LIMITS.largeElementBytes && mayMatchName(stub, name, this);
    return [...bucketsWith(this, [name])].some((bucket) =>
      stubsIn(this.readIntact(bucket) ?? EMPTY_BYTES).some(isMatch),
    );
  }

  /** Works like `field` for a field of any size, and returns a value in overflow records as its borrowed parts. */
  storedValue(name: Uint8Array): StoredValue | null | undefined {
    const paged = pagedBucketOf(this, name);
    const value = paged === undefined ? null : this.fieldIn(paged, name);
    if (value !== null || (paged !== undefined && !this.isMixed)) return value;
    return this.fieldIn(hashedBucketOf(this, this, name), name);
  }

  /** Returns the expiry time of a field whose value has been found, or Infinity. */
  expiryOf(name: Uint8Array): number {
    if (this.sweep === undefined) return Infinity;
    return expiryIn(this.readIntact(hashedBucketOf(this, this, name)) ?? EMPTY_BYTES, name, this);
  }

  /** Returns how many of `fieldCount` have expired and await their sweep. It omits large hashes and buckets that are not local. */
  expiredCount(wallMs: number): number {
    const { sweep } = this;
    if (sweep === undefined || this.valueBytes > MAX_COUNTED_BYTES) return 0;
    if (sweep.position === 0 && wallMs + SWEEP_DELAY_MS < sweep.dueMs) return 0;
    let count = 0;
    for (let index = bucketCount(this) - 1; index >= 0; index--) {
      const cursor = new FieldCursor(this.readIntact(bucketAt(this, index)) ?? EMPTY_BYTES);
      while (cursor.next()) if (cursor.expiresAtMs <= wallMs) count++;
    }
    return count;
  }

  private fieldIn(bucket: number, name: Uint8Array): StoredValue | null | undefined {
    const fields = this.readIntact(bucket);
    if (fields === undefined) return undefined;
    const value = valueIn(fields, name) ?? null;
    if (value !== null || this.overflowBytes === 0) return value;
    const found = findOverflow(new FieldCursor(fields), name, this);
    return found && found.value;
  }

  /** Returns a bucket's fields, which are borrowed if the bucket is a single record. */
  read(bucket: number): Uint8Array | undefined {
    return this.verifies ? this.readIntact(bucket) : (this.inFirstRecord(bucket) ?? this.records?.read(bucket, false));
  }

  /** It drops no damaged segment, so everything that was read before stays valid. */
  readIntact(bucket: number): Uint8Array | undefined {
    const inline = this.inFirstRecord(bucket);
    if (inline !== undefined) return inline;
    const slot = bucket % CACHE_CHAINS;
    for (let known = this.verified?.[slot]; known !== undefined; known = known.next)
      if (known.bucket === bucket) return known.fields;
    const fields = this.records?.read(bucket, true);
    if (fields !== undefined && this.verifiedCount++ < THRESHOLDS.cachedBuckets) {
      const verified = (this.verified ??= NO_CHAINS.slice());
      verified[slot] = { bucket, fields, next: verified[slot] };
    }
    return fields;
  }

  private inFirstRecord(bucket: number): Uint8Array | undefined {
    return this.head === undefined ? this.fields : bucket === ROOT_BUCKET ? this.head.root : undefined;
  }

  piecesOf(stub: Stub): readonly Uint8Array[] | undefined {
    return this.records?.valuesOf(numbersOf(stub), true);
  }

  mayHaveRecord(number: number): boolean {
    return this.records !== undefined && this.partition.index.first(this.records.tagOf(number)) !== 0;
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

  /** Returns whether one of the records that `eachNeeded` visits is lost. */
  hasLost(bucket: number, names?: readonly Uint8Array[]): boolean {
    let hasLost = false;
    this.eachNeeded(bucket, names, (location) => {
      hasLost ||= location === 0 && this.partition.unsettled === 0;
    });
    return hasLost;
  }

  /** Returns the tags of the records that `eachNeeded` visits and that are not readable. */
  unreadableTags(bucket: number, names?: readonly Uint8Array[]): readonly number[] {
    const { partition, records } = this;
    const tags: number[] = [];
    if (records === undefined) return tags;
    this.eachNeeded(bucket, names, (location, number) => {
      if (location === 0 || !partition.isReadable(location)) tags.push(records.tagOf(number));
    });
    return tags;
  }

  /** Visits the records of a bucket, and the overflow records of the named fields in it, or of all without names. */
  private eachNeeded(
    bucket: number,
    names: readonly Uint8Array[] | undefined,
    visit: (location: Location, number: number) => void,
  ): void {
    const { records } = this;
    if (records === undefined) return;
    records.eachOf(bucket, visit);
    for (const stub of records.stubsOf(bucket)) {
      if (names?.some((name) => mayMatchName(stub, name, this)) === false) continue;
      for (const number of numbersOf(stub)) visit(records.find(number), number);
    }
  }
}

/** A linked list of buckets that have been read and verified. */
interface Verified {
  readonly bucket: number;
  readonly fields: Uint8Array;
  readonly next: Verified | undefined;
}
