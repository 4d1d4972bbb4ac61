/**
 * This module holds a hash while it is being changed. Buckets are read on demand, and nothing stored changes until
 * everything is written atomically (hash-store.ts).
 *
 * Buckets keep a target size whatever the number of fields, so a field of a large hash costs at most about twice as
 * much as one of a small hash. Before cluster version 5, where a whole hash is deleted in one log entry, buckets grow
 * with their number. A very large field counts as only a few buckets (`weightOf`), because further splitting would not
 * help.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { MAX_BUCKETS } from './bucket-records.js';
import { bucketOf, parentOf } from './buckets.js';
import { type Field, fieldBytes, FieldCursor, replaced } from './fields.js';

/** The maximum number of buckets that one field accounts for. */
const MOST_BUCKETS = 8;
/** The bucket count from which buckets grow with their number, before cluster version 5. */
export const SMALL_BUCKETS = 1024;

export interface HashCounts {
  readonly buckets: number;
  readonly fieldCount: number;
  /** The total size of the fields. */
  readonly valueBytes: number;
  /** The total size of the fields, with large fields counting less (weightOf). */
  readonly weight: number;
}

/** The stored state of a hash. */
export interface BucketSource {
  /** Returns a bucket's fields, which are borrowed, or undefined if they are not local. */
  read(bucket: number): Uint8Array | undefined;
  tagOf(name: Uint8Array): number;
}

/**
 * Returns the weight of a field. A large field accounts for several buckets, so that few fields share a bucket with it.
 */
export function weightOf(fieldBytes: number, bucketBytes: number): number {
  return Math.min(fieldBytes, MOST_BUCKETS * bucketBytes);
}

/**
 * Returns the maximum number of bucket splits or merges for a change to fields of these sizes. It is about twice what
 * is needed, so that skipped steps are made up.
 */
export function stepsFor(changedBytes: readonly number[], bucketBytes: number): number {
  const weight = changedBytes.reduce((sum, bytes) => sum + weightOf(bytes, bucketBytes), 0);
  return 2 + Math.ceil((2 * weight) / bucketBytes);
}

/** Returns the buckets that this many split or merge steps may read, in addition to those that the change affects. */
export function neighbours(buckets: number, steps: number): ReadonlySet<number> {
  const found = new Set<number>();
  for (let step = 0; step < steps; step++) {
    const parent = parentOf(buckets + step);
    if (parent < buckets) found.add(parent);
    const last = buckets - 1 - step;
    if (last > 0) found.add(last).add(parentOf(last));
  }
  return found;
}

/** Signals that a bucket that a change needs is missing. */
export class BucketMissing extends Error {}

export class HashDraft implements HashCounts {
  buckets: number;
  fieldCount: number;
  valueBytes: number;
  weight: number;
  private readonly source: BucketSource;
  private readonly bucketBytes: number;
  private stepsLeft: number;
  private readonly smallBuckets: number;
  /** The current contents of the changed buckets, each in its own memory. */
  private readonly changed = new Map<number, Uint8Array>();
  /** The buckets that have changed since `begin`. */
  private readonly touched = new Set<number>();

  /**
   * @param bucketBytes The target size of a bucket.
   * @param steps The result of `stepsFor`.
   * @param smallBuckets The bucket count from which buckets grow.
   */
  constructor(source: BucketSource & HashCounts, bucketBytes: number, steps: number, smallBuckets = Infinity) {
    this.smallBuckets = smallBuckets;
    const { buckets, fieldCount, valueBytes, weight } = source;
    this.source = source;
    this.buckets = buckets;
    this.fieldCount = fieldCount;
    this.valueBytes = valueBytes;
    this.weight = weight;
    this.bucketBytes = bucketBytes;
    this.stepsLeft = steps;
  }

  get isChanged(): boolean {
    return this.changed.size > 0;
  }

  /**
   * Starts another change to the draft.
   * @param steps The result of `stepsFor`.
   */
  begin(steps: number): void {
    this.stepsLeft = steps;
    this.touched.clear();
  }

  get touchedBuckets(): number {
    return this.touched.size;
  }

  get touchedBytes(): number {
    let bytes = 0;
    for (const bucket of this.touched) bytes += this.changed.get(bucket)?.length ?? 0;
    return bytes;
  }

  /** Yields the changed buckets that still exist, with their fields. */
  *changedBuckets(): IterableIterator<readonly [bucket: number, fields: Uint8Array]> {
    for (const change of this.changed) if (change[0] < this.buckets) yield change;
  }

  /** Returns a field's value, which is borrowed, or undefined if there is no such field. */
  get(name: Uint8Array): Uint8Array | undefined {
    const cursor = new FieldCursor(this.fieldsOf(this.bucketWith(name)));
    return cursor.find(name) ? cursor.value : undefined;
  }

  /** Sets a field. Returns false if the hash already had it. */
  set(field: Field): boolean {
    const bucket = this.bucketWith(field.name);
    const fields = this.fieldsOf(bucket);
    const cursor = new FieldCursor(fields);
    const isNew = !cursor.find(field.name);
    if (isNew) this.count(1, fieldBytes(field));
    else {
      this.count(-1, cursor.sizeBytes);
      this.count(1, fieldBytes(field));
    }
    const [start, end] = isNew ? [fields.length, fields.length] : [cursor.start, cursor.end];
    this.put(bucket, replaced(fields, start, end, field));
    this.adapt();
    return isNew;
  }

  /** Deletes a field. Returns false if it did not exist. */
  delete(name: Uint8Array): boolean {
    const bucket = this.bucketWith(name);
    const fields = this.fieldsOf(bucket);
    const cursor = new FieldCursor(fields);
    if (!cursor.find(name)) return false;
    this.count(-1, cursor.sizeBytes);
    this.put(bucket, replaced(fields, cursor.start, cursor.end, undefined));
    this.adapt();
    return true;
  }

  private put(bucket: number, fields: Uint8Array): void {
    this.changed.set(bucket, fields);
    this.touched.add(bucket);
  }

  private bucketWith(name: Uint8Array): number {
    return this.buckets === 1 ? 0 : bucketOf(this.source.tagOf(name), this.buckets);
  }

  private fieldsOf(bucket: number): Uint8Array {
    const fields = this.changed.get(bucket) ?? this.source.read(bucket);
    if (fields === undefined) throw new BucketMissing();
    return fields;
  }

  /** @param sign 1 for an added field, -1 for a removed one. */
  private count(sign: 1 | -1, sizeBytes: number): void {
    this.fieldCount += sign;
    this.valueBytes += sign * sizeBytes;
    this.weight += sign * weightOf(sizeBytes, this.bucketBytes);
  }

  /** Splits or merges buckets, in a bounded number of steps, towards the count that fits the fields. */
  private adapt(): void {
    for (; this.stepsLeft > 0; this.stepsLeft--) {
      if (this.weight > (this.buckets + 1) * this.usualBytes) {
        if (this.buckets === MAX_BUCKETS || !this.split()) return;
      } else if (this.buckets === 1 || 2 * this.weight > this.buckets * this.usualBytes || !this.join()) return;
    }
  }

  private get usualBytes(): number {
    return this.bucketBytes * Math.max(1, this.buckets / this.smallBuckets);
  }

  /** Returns false if the next bucket to split is not available locally. */
  private split(): boolean {
    const parent = parentOf(this.buckets);
    const fields = this.changed.get(parent) ?? this.source.read(parent);
    if (fields === undefined) return false;
    this.buckets++;
    const cursor = new FieldCursor(fields);
    const stays = new Uint8Array(fields.length);
    const goes = new Uint8Array(fields.length);
    let [stayBytes, goBytes] = [0, 0];
    while (cursor.next()) {
      const field = fields.subarray(cursor.start, cursor.end);
      if (bucketOf(this.source.tagOf(cursor.name), this.buckets) === parent) {
        stays.set(field, stayBytes);
        stayBytes += field.length;
      } else {
        goes.set(field, goBytes);
        goBytes += field.length;
      }
    }
    this.put(parent, stays.subarray(0, stayBytes));
    this.put(this.buckets - 1, goBytes === 0 ? EMPTY_BYTES : goes.slice(0, goBytes));
    return true;
  }

  private join(): boolean {
    const last = this.buckets - 1;
    const parent = parentOf(last);
    const fields = this.changed.get(last) ?? this.source.read(last);
    const others = this.changed.get(parent) ?? this.source.read(parent);
    if (fields === undefined || others === undefined) return false;
    const joined = new Uint8Array(others.length + fields.length);
    joined.set(others);
    joined.set(fields, others.length);
    this.buckets--;
    this.changed.delete(last);
    this.put(parent, joined);
    return true;
  }
}
