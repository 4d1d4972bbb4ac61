/**
 * This module holds a collection while it is being changed. Buckets are read on demand, and nothing stored changes
 * until everything is written atomically (collection-store.ts). Each change splits or merges a few buckets, towards the counts
 * of bucket-sizes.ts.
 *
 * Invariant: a field is in exactly one bucket, which is one of its `bucketsWith`, unless it is `deferred`. A change needs
 * only those buckets. It reads any other only if that is available, and otherwise leaves the split or merge for later.
 */
import { ByteSlab, concatBytes, copyBytes, copyInto, EMPTY_BYTES } from '../../../base/bytes.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import {
  type BucketRules,
  fitsOneRecord,
  type HashCounts,
  needsPaging,
  pageWeightOf,
  planFieldTable,
  planPageTable,
  weightOf,
} from './bucket-sizes.js';
import {
  bucketAt,
  bucketCount,
  FIRST_PAGE_BUCKET,
  hashedBucketOf,
  MAX_BUCKETS,
  MAX_PAGE_BUCKETS,
  pagedBucketOf,
  pageTagOf,
  ROOT_BUCKET,
} from './bucket-tables.js';
import { bucketOf, bucketsToResize, parentOf, scanRangeAt } from './buckets.js';
import { SCAN_END } from '../../../protocol/requests.js';
import { expiryIn, scheduleWith, soonestExpiryIn, type SweepSchedule, unexpired } from './field-expiry.js';
import {
  encodeExpiry,
  extended,
  type Field,
  fieldBytes,
  FieldCursor,
  fieldsIn,
  replaced,
  valueIn,
} from '../../../protocol/fields.js';
import {
  splitField,
  encodeStub,
  findOverflow,
  type OverflowField,
  OVERFLOW_NUMBERS,
  overflowNumber,
  type OverflowSource,
  type Stub,
  stubAt,
  stubFor,
  tagAt,
} from './overflow.js';

/** The stored state of a collection. */
export interface BucketSource extends HashCounts, OverflowSource {
  /** Returns false if no record of the collection has this number. */
  mayHaveRecord(number: number): boolean;
  /** Returns a bucket's fields, which are borrowed, or undefined if they are not local. */
  read(bucket: number): Uint8Array | undefined;
  /** Works like `read` for a bucket that has not been verified, and also returns undefined if it is damaged. */
  readIntact(bucket: number): Uint8Array | undefined;
}

/** Signals that a bucket that a change needs is missing. */
export class BucketMissing extends Error {}

const SLAB = new ByteSlab();
/** The overhead that a sweep counts for each bucket. */
const SWEEP_BUCKET_BYTES = 64;

export class CollectionDraft implements HashCounts, OverflowSource {
  buckets: number;
  pageBuckets: number;
  isMixed: boolean;
  fieldCount: number;
  valueBytes: number;
  weight: number;
  pageWeight: number;
  overflowBytes: number;
  nextOverflow: number;
  sweep: SweepSchedule | undefined;
  /** The values of the overflow records to write, by the `first` of their stub. Callers only read it. */
  addedOverflow: Map<number, readonly Uint8Array[]> | undefined;
  /** The stubs whose stored records are to be removed. Callers only read it. */
  removedOverflow: Stub[] | undefined;
  /** The bytes and the number of the overflow records that have been added since `begin`. */
  touchedOverflowBytes = 0;
  touchedOverflowRecords = 0;
  /** The current contents of the changed buckets, none of which is a view into the store. Callers only read it. */
  readonly changed = new Map<number, Uint8Array>();
  private readonly source: BucketSource;
  private readonly rules: BucketRules;
  /** The number of splits or merges that are left for the field table. */
  private stepsLeft: number;
  /** The part of `conversionBytes` that this change has used. */
  private convertedBytes = 0;
  /** The buckets that have changed since `begin`. */
  private touched: Set<number> | undefined;
  /** During `batched`, the new fields of the field table by tag. They are counted, but are in no bucket yet. */
  private deferred: Map<number, Field> | undefined;

  /** @param steps The result of `stepsFor`. */
  constructor(source: BucketSource, rules: BucketRules, steps: number) {
    this.source = source;
    this.rules = rules;
    this.buckets = source.buckets;
    this.pageBuckets = source.pageBuckets;
    this.isMixed = source.isMixed;
    this.fieldCount = source.fieldCount;
    this.valueBytes = source.valueBytes;
    this.weight = source.weight;
    this.pageWeight = source.pageWeight;
    this.overflowBytes = source.overflowBytes;
    this.nextOverflow = source.nextOverflow;
    this.sweep = source.sweep;
    this.stepsLeft = steps;
  }

  get isChanged(): boolean {
    return this.changed.size > 0;
  }

  /**
   * Starts another change to the draft, whose writes are counted.
   * @param steps The result of `stepsFor`.
   */
  begin(steps: number): void {
    this.stepsLeft = steps;
    this.convertedBytes = 0;
    this.touched = new Set();
    this.touchedOverflowBytes = 0;
    this.touchedOverflowRecords = 0;
  }

  get touchedBuckets(): number {
    return this.touched?.size ?? 0;
  }

  /** Whether the head that is written may hold a root bucket that `touchedBytes` does not count. */
  get hasUntouchedRoot(): boolean {
    return this.pageBuckets > 0 && this.touched?.has(ROOT_BUCKET) !== true;
  }

  get touchedBytes(): number {
    let bytes = 0;
    for (const bucket of this.touched ?? []) bytes += this.changed.get(bucket)?.length ?? 0;
    return bytes;
  }

  /**
   * Runs `work`, which may only get and set fields. New fields are appended at the end, so that each bucket is built once
   * and no split hashes them again. The buckets get the same bytes and order as without it, as raft mode needs.
   */
  batched<Result>(work: () => Result): Result {
    this.deferred = new Map();
    const result = work();
    this.appendDeferred();
    this.deferred = undefined;
    return result;
  }

  private appendDeferred(): void {
    if (this.deferred === undefined || this.deferred.size === 0) return;
    const groups = new Map<number, Field[]>();
    this.deferred.forEach((field, tag) => {
      const bucket = bucketOf(tag, this.buckets);
      if (groups.get(bucket)?.push(field) === undefined) groups.set(bucket, [field]);
    });
    this.deferred.clear();
    groups.forEach((fields, bucket) => this.put(bucket, extended(this.fieldsOf(bucket), fields)));
  }

  /** Returns false unless the field is new and small, and has been deferred. */
  private tryDefer(deferred: Map<number, Field>, field: Field): boolean {
    const tag = this.tagOf(field.name);
    const bucket = bucketOf(tag, this.buckets);
    const sizeBytes = fieldBytes(field);
    if (this.overflowBytes > 0 || sizeBytes > this.rules.overflowAboveBytes || deferred.has(tag)) {
      this.appendDeferred();
      return false;
    }
    const fields = this.fieldsOf(bucket);
    if (new FieldCursor(fields).find(field.name)) return false;
    // Records are written in the order of `changed`.
    this.put(bucket, this.changed.has(bucket) ? fields : SLAB.copyOf(fields));
    deferred.set(tag, field);
    this.count(bucket, 1, sizeBytes);
    return true;
  }

  /** Returns the bucket of the field table in which a field is to be read. */
  private bucketWith(name: Uint8Array): number {
    if (this.deferred === undefined) return hashedBucketOf(this, this.source, name);
    const tag = this.tagOf(name);
    if (this.deferred.has(tag)) this.appendDeferred();
    return bucketOf(tag, this.buckets);
  }

  /** Returns a field's value, which is borrowed, or undefined if there is no such field. */
  get(name: Uint8Array): Uint8Array | undefined {
    if (this.hasExpired(name)) return undefined;
    const paged = pagedBucketOf(this, name);
    const value = paged === undefined ? undefined : this.valueAt(paged, name);
    if (value !== undefined || (paged !== undefined && !this.isMixed)) return value;
    return this.valueAt(this.bucketWith(name), name);
  }

  expiryOf(name: Uint8Array): number | undefined {
    if (this.sweep === undefined) return undefined;
    const expiresAtMs = expiryIn(this.fieldsOf(this.bucketWith(name)), name, this);
    return expiresAtMs === Infinity ? undefined : expiresAtMs;
  }

  private hasExpired(name: Uint8Array): boolean {
    return (this.expiryOf(name) ?? Infinity) <= this.rules.nowMs;
  }

  /** Continues a sweep that is due, and returns the number of fields removed. */
  sweepStep(): number {
    const { sweep, fieldCount } = this;
    const { nowMs } = this.rules;
    if (sweep === undefined || sweep.dueMs > nowMs) return 0;
    let { position, soonestMs } = sweep;
    for (let bytes = 0; position < SCAN_END && bytes < THRESHOLDS.sweepStepBytes;) {
      const { bucket, end } = scanRangeAt(position, this.buckets);
      const isFirst = position === sweep.position;
      const fields = this.ifAvailable(bucket);
      const kept = fields && this.tryRemoveExpired(bucket, fields);
      if (kept === undefined && isFirst) throw new BucketMissing();
      if (fields === undefined || kept === undefined) break;
      // The head is written only together with a bucket.
      if (isFirst || kept !== fields) this.put(bucket, copyBytes(kept));
      soonestMs = Math.min(soonestMs, soonestExpiryIn(kept));
      bytes +=
        fields.length + SWEEP_BUCKET_BYTES + (this.removedOverflow === undefined ? 0 : THRESHOLDS.sweepStepBytes / 8);
      position = end;
    }
    this.adaptFieldTable();
    if (position < SCAN_END) this.sweep = { dueMs: sweep.dueMs, position, soonestMs };
    else
      this.sweep =
        soonestMs === Infinity ? undefined : scheduleWith(undefined, Math.max(soonestMs, nowMs), this.buckets);
    return fieldCount - this.fieldCount;
  }

  /** Returns the fields that stay, or undefined if the overflow records of an expired one are not available. */
  private tryRemoveExpired(bucket: number, fields: Uint8Array): Uint8Array | undefined {
    const { nowMs } = this.rules;
    const stubs: Stub[] = [];
    const sizes: number[] = [];
    for (const cursor = new FieldCursor(fields); cursor.next();) {
      if (cursor.expiresAtMs > nowMs) continue;
      if (cursor.isStub) stubs.push(stubAt(cursor));
      else sizes.push(cursor.sizeBytes);
    }
    if (stubs.some((stub) => this.piecesOf(stub) === undefined)) return undefined;
    for (const stub of stubs) this.dropOverflow(bucket, stub);
    for (const sizeBytes of sizes) this.count(bucket, -1, sizeBytes);
    return unexpired(fields, nowMs);
  }

  private valueAt(bucket: number, name: Uint8Array): Uint8Array | undefined {
    const fields = this.fieldsOf(bucket);
    const value = valueIn(fields, name);
    if (value !== undefined || this.overflowBytes === 0) return value;
    const found = this.findStub(new FieldCursor(fields), name);
    return found === null ? undefined : concatBytes(found.value);
  }

  tagOf(name: Uint8Array): number {
    return this.source.tagOf(name);
  }

  piecesOf(stub: Stub): readonly Uint8Array[] | undefined {
    return this.addedOverflow?.get(stub.first) ?? this.source.piecesOf(stub);
  }

  /** Sets a field. Returns false if the collection already had it. */
  set(given: Field): boolean {
    const { earliestExpiryMs } = this.rules;
    const isEarly = given.expiresAtMs !== undefined && given.expiresAtMs < earliestExpiryMs;
    const field = isEarly ? { name: given.name, value: given.value, expiresAtMs: earliestExpiryMs } : given;
    // Paging moves fields, and must begin while none of them is a stub.
    if (this.rules.hasPages && this.pageBuckets === 0 && fieldBytes(field) > this.rules.overflowAboveBytes)
      this.beginPaging();
    const hadExpired = this.hasExpired(field.name);
    const isNew = !this.replace(field.name, field) || hadExpired;
    if (field.expiresAtMs !== undefined) this.sweep = scheduleWith(this.sweep, field.expiresAtMs, this.buckets);
    if (this.rules.hasPages && this.pageBuckets === 0 && needsPaging(this, this.rules) && this.mayAddBuckets)
      this.beginPaging();
    this.adaptFieldTable();
    return isNew;
  }

  /** Deletes a field. Returns false if it did not exist. */
  delete(name: Uint8Array): boolean {
    if (this.hasExpired(name) || !this.replace(name, undefined)) return false;
    this.adaptFieldTable();
    if (this.pageBuckets > 0 && fitsOneRecord(this, this.rules)) this.maybeEndPaging();
    return true;
  }

  /** Sets or removes a field, and returns whether it existed. */
  private replace(name: Uint8Array, field: Field | undefined): boolean {
    const paged = pagedBucketOf(this, name);
    if (paged === undefined) {
      if (this.deferred !== undefined && field !== undefined && this.tryDefer(this.deferred, field)) return false;
      return this.replaceIn(hashedBucketOf(this, this.source, name), name, field);
    }
    const { pageWeight } = this;
    const existed =
      this.replaceIn(paged, name, field) ||
      (this.isMixed && this.replaceIn(hashedBucketOf(this, this.source, name), name, undefined));
    this.adaptPageTable(2 * Math.abs(this.pageWeight - pageWeight));
    return existed;
  }

  private replaceIn(bucket: number, name: Uint8Array, field: Field | undefined): boolean {
    const fields = this.fieldsOf(bucket);
    let cursor = new FieldCursor(fields);
    let exists = cursor.find(name);
    if (exists) this.count(bucket, -1, cursor.sizeBytes);
    else if (this.overflowBytes > 0) exists = this.removeOverflow(bucket, (cursor = new FieldCursor(fields)), name);
    if (!exists && field === undefined) return false;
    const sizeBytes = field === undefined ? 0 : fieldBytes(field);
    if (field !== undefined) this.count(bucket, 1, sizeBytes);
    const start = exists ? cursor.start : cursor.end;
    if (field !== undefined && sizeBytes > this.rules.overflowAboveBytes)
      this.put(bucket, concatBytes([fields.subarray(0, start), this.addOverflow(field), fields.subarray(cursor.end)]));
    else this.put(bucket, replaced(fields, start, cursor.end, field));
    return exists;
  }

  private findStub(cursor: FieldCursor, name: Uint8Array): OverflowField | null {
    const found = findOverflow(cursor, name, this);
    if (found === undefined) throw new BucketMissing();
    return found;
  }

  /** Returns false if the field has no stub. Otherwise the cursor is left at the stub, which the caller removes. */
  private removeOverflow(bucket: number, cursor: FieldCursor, name: Uint8Array): boolean {
    const stub = this.findStub(cursor, name)?.stub;
    if (stub !== undefined) this.dropOverflow(bucket, stub);
    return stub !== undefined;
  }

  private dropOverflow(bucket: number, stub: Stub): void {
    this.count(bucket, -1, stub.sizeBytes);
    this.overflowBytes -= stub.sizeBytes;
    if (this.addedOverflow?.delete(stub.first) !== true) (this.removedOverflow ??= []).push(stub);
  }

  /** Returns the encoded stub. */
  private addOverflow(field: Field): Uint8Array {
    const pieces = splitField(field, this.rules.overflowPieceBytes);
    let first = this.nextOverflow;
    // Once the numbers have wrapped around, those of long-lived fields are skipped.
    for (let at = first; at < first + pieces.length; at++)
      if (this.source.mayHaveRecord(overflowNumber(at))) first = at + 1;
    const stub = stubFor(field, this.tagOf(field.name), first % OVERFLOW_NUMBERS, pieces.length);
    (this.addedOverflow ??= new Map()).set(stub.first, pieces);
    this.nextOverflow = (first + pieces.length) % OVERFLOW_NUMBERS;
    this.overflowBytes += stub.sizeBytes;
    this.touchedOverflowBytes += stub.sizeBytes;
    this.touchedOverflowRecords += pieces.length;
    return concatBytes([encodeStub(stub), encodeExpiry(field.expiresAtMs)]);
  }

  private put(bucket: number, fields: Uint8Array): void {
    this.changed.set(bucket, fields);
    this.touched?.add(bucket);
  }

  private fieldsOf(bucket: number): Uint8Array {
    const fields = this.changed.get(bucket) ?? this.source.read(bucket);
    if (fields === undefined) throw new BucketMissing();
    return fields;
  }

  private ifAvailable(bucket: number): Uint8Array | undefined {
    return this.changed.get(bucket) ?? this.source.readIntact(bucket);
  }

  /** @param sign 1 for an added field, -1 for a removed one. */
  private count(bucket: number, sign: 1 | -1, sizeBytes: number): void {
    const { largeBytes, smallBytes } = this.rules;
    this.fieldCount += sign;
    this.valueBytes += sign * sizeBytes;
    if (bucket > ROOT_BUCKET) this.pageWeight += sign * pageWeightOf(sizeBytes, largeBytes);
    if (bucket >= ROOT_BUCKET) return;
    this.weight += sign * weightOf(sizeBytes, largeBytes);
    if (smallBytes !== undefined) this.stepsLeft += 2 * Math.min(1, sizeBytes / smallBytes);
  }

  /** A full store must accept a change that adds nothing, so such a change does not convert an older collection. */
  private get mayAddBuckets(): boolean {
    const { smallBytes, memory } = this.rules;
    return smallBytes === undefined || this.valueBytes > this.source.valueBytes || memory.hasHeadroom;
  }

  private beginPaging(): void {
    this.appendDeferred();
    this.pageBuckets = 1;
    this.isMixed = true;
    this.put(ROOT_BUCKET, EMPTY_BYTES);
    this.put(FIRST_PAGE_BUCKET, EMPTY_BYTES);
    if (this.buckets > 1) return;
    // The only bucket may have no record of its own yet.
    if (!this.changed.has(0)) this.put(0, copyBytes(this.fieldsOf(0)));
    for (const field of fieldsIn(this.fieldsOf(0)))
      if (pagedBucketOf(this, field.name) !== undefined) this.replace(field.name, field);
    this.isMixed = false;
  }

  private maybeEndPaging(): void {
    const parts = Array.from({ length: bucketCount(this) }, (_, index) => this.ifAvailable(bucketAt(this, index)));
    if (!parts.every((part) => part !== undefined)) return;
    this.changed.clear();
    this.put(0, concatBytes(parts));
    this.buckets = 1;
    this.pageBuckets = 0;
    this.isMixed = false;
    this.weight = this.valueBytes;
    this.pageWeight = 0;
  }

  /** Returns the buckets that the next `steps` splits or merges would read, for each table that is due for one. */
  overdueBuckets(steps: number): readonly number[] {
    const { buckets, pageBuckets, rules } = this;
    const pageTableBuckets = pageBuckets === 0 ? [] : bucketsToResize(pageBuckets, planPageTable(this, rules) * steps);
    return [
      ...bucketsToResize(buckets, planFieldTable(this, rules) * steps),
      ...pageTableBuckets.map((bucket) => FIRST_PAGE_BUCKET + bucket),
    ];
  }

  private adaptFieldTable(): void {
    // Without fields, the table has no misplaced ones either.
    if (this.weight === 0) this.isMixed = false;
    for (; this.stepsLeft >= 1; this.stepsLeft--) {
      const { buckets } = this;
      const step = planFieldTable(this, this.rules);
      if (step === 0 || (step > 0 && (buckets === MAX_BUCKETS || !this.mayAddBuckets || !this.tryChargeSplit())))
        return;
      if (!(step > 0 ? this.split(0, buckets) : this.merge(0, buckets))) return;
      this.buckets += step;
    }
  }

  /** Returns false if the next split of the field table is optional, and beyond what is left for those. */
  private tryChargeSplit(): boolean {
    const { buckets, weight, rules } = this;
    if (weight > (buckets + 1) * rules.largeBytes) return true;
    // The next bucket to split has up to twice the average size.
    this.convertedBytes += (2 * (this.valueBytes - this.overflowBytes)) / bucketCount(this);
    return this.convertedBytes <= rules.conversionBytes;
  }

  private adaptPageTable(steps: number): void {
    for (let left = steps; left > 0; left--) {
      const { pageBuckets } = this;
      const step = planPageTable(this, this.rules);
      if (step === 0 || (step > 0 && pageBuckets === MAX_PAGE_BUCKETS)) return;
      if (!(step > 0 ? this.split(FIRST_PAGE_BUCKET, pageBuckets) : this.merge(FIRST_PAGE_BUCKET, pageBuckets))) return;
      this.pageBuckets += step;
    }
  }

  /**
   * Fills the bucket after the last of a table. Returns false if the bucket to split is not available.
   * @param first The ID of the table's first bucket.
   */
  private split(first: number, count: number): boolean {
    const parent = first + parentOf(count);
    const fields = this.ifAvailable(parent);
    if (fields === undefined) return false;
    if (fields.length === 0) {
      if (first === 0) this.put(parent, EMPTY_BYTES);
      this.put(first + count, EMPTY_BYTES);
      return true;
    }
    const cursor = new FieldCursor(fields);
    const keptFields = SLAB.take(fields.length);
    const movedFields = SLAB.take(fields.length);
    let [keptBytes, removedBytes] = [0, 0];
    while (cursor.next()) {
      const { start, sizeBytes } = cursor;
      const tag = first === 0 ? tagAt(cursor, this) : (pageTagOf(cursor.name) ?? 0);
      if (bucketOf(tag, count + 1) === count) {
        copyInto(movedFields, removedBytes, fields, start, sizeBytes);
        removedBytes += sizeBytes;
      } else {
        copyInto(keptFields, keptBytes, fields, start, sizeBytes);
        keptBytes += sizeBytes;
      }
    }
    if (first === 0 || removedBytes > 0) this.put(parent, keptFields.subarray(0, keptBytes));
    this.put(first + count, movedFields.subarray(0, removedBytes));
    return true;
  }

  /** Empties the last bucket of a table. Returns false if it or its parent is not available. */
  private merge(first: number, count: number): boolean {
    if (first === 0) this.appendDeferred();
    const last = first + count - 1;
    const parent = first + parentOf(count - 1);
    const fields = this.ifAvailable(last);
    const others = this.ifAvailable(parent);
    if (fields === undefined || others === undefined) return false;
    this.changed.delete(last);
    this.put(parent, concatBytes([others, fields]));
    return true;
  }
}
