/**
 * A hash while it is changed. Buckets are read as they are needed, and nothing of what is stored changes until all is written at once (hash-store.ts).
 *
 * Buckets keep to a size, whatever the number of fields, so that a field of a large hash costs at most about twice as much as one of a small hash. Before cluster version 5,
 * where all of a hash ends in one entry of the log, they grow with their number. A field that is itself larger
 * than a bucket should be counts as one of that size, since splitting would not help.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { MAX_BUCKETS } from './bucket-records.js';
import { bucketOf, parentOf } from './buckets.js';
import { type Field, fieldBytes, FieldCursor, replaced } from './fields.js';

/** For one field. */
const MOST_BUCKETS = 8;
/** Before cluster version 5, buckets grow with their number from here on. */
export const SMALL_BUCKETS = 1024;

export interface HashCounts {
  readonly buckets: number;
  readonly fieldCount: number;
  /** Of the fields, together. */
  readonly valueBytes: number;
  /** The same, but large fields count less (weightOf). */
  readonly weight: number;
}

/** What is stored. */
export interface BucketSource {
  /** Fields of a bucket, borrowed. Undefined: they are elsewhere. */
  read(bucket: number): Uint8Array | undefined;
  tagOf(name: Uint8Array): number;
}

/** What a field counts as. A large one gets several buckets, so that few share one with another. */
export function weightOf(fieldBytes: number, bucketBytes: number): number {
  return Math.min(fieldBytes, MOST_BUCKETS * bucketBytes);
}

/**
 * How many buckets are split or joined with a change of fields that take so many bytes, at most: about twice what is needed, so that what was left out is
 * made up for.
 */
export function stepsFor(changedBytes: readonly number[], bucketBytes: number): number {
  const weight = changedBytes.reduce((sum, bytes) => sum + weightOf(bytes, bucketBytes), 0);
  return 2 + Math.ceil((2 * weight) / bucketBytes);
}

/** Those of `buckets` that may be read for so many steps, beside the ones that the change is about. */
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

/** A bucket that a change is about is nowhere. */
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
  /** As they are now, in memory of their own. */
  private readonly changed = new Map<number, Uint8Array>();
  /** Buckets that have changed since `begin`. */
  private readonly touched = new Set<number>();

  /** @param bucketBytes what a bucket should take. @param steps as `stepsFor` tells. @param smallBuckets from how many on they grow */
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

  /** Another change of what is drafted. @param steps as `stepsFor` tells */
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

  /** Those that there still are, with their fields. */
  *changedBuckets(): IterableIterator<readonly [bucket: number, fields: Uint8Array]> {
    for (const change of this.changed) if (change[0] < this.buckets) yield change;
  }

  /** The value of a field; undefined if there is none. Borrowed. */
  get(name: Uint8Array): Uint8Array | undefined {
    const cursor = new FieldCursor(this.fieldsOf(this.bucketWith(name)));
    return cursor.find(name) ? cursor.value : undefined;
  }

  /** False if the hash had the field already. */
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

  /** False if there was none. */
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

  /** @param sign of a field that comes or goes */
  private count(sign: 1 | -1, sizeBytes: number): void {
    this.fieldCount += sign;
    this.valueBytes += sign * sizeBytes;
    this.weight += sign * weightOf(sizeBytes, this.bucketBytes);
  }

  /** Has as many buckets as fit the fields, or comes a little nearer to that. */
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

  /** False if the bucket that is next is elsewhere. */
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
