/**
 * This module stores hashes in a segment store. A small hash is one record with all its fields. A larger one is split
 * into buckets by the tags of the field names. Its head record holds the number of buckets, and a change writes the
 * head and the affected buckets in one log step. Other code that traverses records treats buckets like the fragments of
 * a large value.
 */
import { assert } from '../../base/assert.js';
import { concatBytes, EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { type Collection, collectionNumber } from '../collection.js';
import type { MemoryCap } from '../reclaim/memory-cap.js';
import type { SpaceAllocator } from '../reclaim/space-allocator.js';
import type { FieldReader } from '../requests.js';
import { HEAD_VALUE_BYTES } from '../segments/fragments.js';
import type { Location, SegmentLayout } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import {
  RECORD_BUCKET,
  RECORD_HASH,
  RECORD_HASH_HEAD,
  recordBytes,
  RecordRefs,
  RecordView,
} from '../segments/record.js';
import type { Values } from '../segments/values.js';
import {
  BucketRecords,
  encodePieceCount,
  LISTED_STEP,
  MAX_PIECES,
  numberOf,
  pieceCountIn,
  SIGNPOST,
} from './bucket-records.js';
import { bucketOf } from './buckets.js';
import { FieldCursor } from './fields.js';
import { type BucketSource, type HashCounts, HashDraft, SMALL_BUCKETS, weightOf } from './hash-draft.js';
import { decodeHashHead, encodeHashHead, type HashHead, NO_PIECES } from './hash-head.js';

export interface HashStoreDeps {
  readonly partition: PartitionStore;
  readonly commands: LocationCommands;
  readonly cap: MemoryCap;
  readonly placement: Placement;
  readonly room: SpaceAllocator;
  readonly values: Values;
}

/** Returns the target bucket size for the hash at a key. The key is stored in each of its records. */
export function bucketBytesFor({ fragmentAboveBytes }: SegmentLayout, key: Uint8Array): number {
  return Math.max(fragmentAboveBytes / 16, 4 * key.length);
}

/** Returns the maximum bytes of fields in one record. */
function pieceBytesFor({ fragmentAboveBytes }: SegmentLayout, key: Uint8Array): number {
  return Math.max(fragmentAboveBytes, key.length);
}

/** A stored hash. It is valid until the next change to the store. */
export class StoredHash implements BucketSource, HashCounts, FieldReader {
  readonly version: number;
  /** The expiry time, or 0 if the hash never expires. */
  readonly expiresAtMs: number;
  /** The head, or undefined for a small hash. */
  readonly head: HashHead | undefined;
  readonly buckets: number;
  readonly fieldCount: number;
  readonly valueBytes: number;
  readonly weight: number;
  private readonly partition: PartitionStore;
  /** The bucket records, or undefined for a small hash. */
  readonly records: BucketRecords | undefined;
  /** The fields of a small hash. */
  private readonly fields: Uint8Array;

  /** @param view The hash's first record. */
  constructor(partition: PartitionStore, key: Uint8Array, view: RecordView) {
    this.partition = partition;
    this.version = view.version;
    this.expiresAtMs = view.expiresAtMs;
    if (view.kind === RECORD_HASH_HEAD) {
      this.head = decodeHashHead(view);
      this.records = new BucketRecords(partition, key, this.head);
      this.fields = EMPTY_BYTES;
      ({
        buckets: this.buckets,
        fieldCount: this.fieldCount,
        valueBytes: this.valueBytes,
        weight: this.weight,
      } = this.head);
      return;
    }
    this.fields = view.value();
    this.buckets = 1;
    this.valueBytes = this.fields.length;
    const bucketBytes = bucketBytesFor(partition.table.layout, key);
    const cursor = new FieldCursor(this.fields);
    let [fieldCount, weight] = [0, 0];
    while (cursor.next()) {
      fieldCount++;
      weight += weightOf(cursor.sizeBytes, bucketBytes);
    }
    this.fieldCount = fieldCount;
    this.weight = weight;
  }

  tagOf(name: Uint8Array): number {
    return this.partition.hash.keyTag(name, 0, name.length);
  }

  field(name: Uint8Array): Uint8Array | null | undefined {
    const fields = this.records === undefined ? this.fields : this.readIntact(bucketOf(this.tagOf(name), this.buckets));
    if (fields === undefined) return undefined;
    const cursor = new FieldCursor(fields);
    return cursor.find(name) ? cursor.value : null;
  }

  /** Works like `isReadable` followed by `read`, with one lookup for the usual bucket of one record. */
  private readIntact(bucket: number): Uint8Array | undefined {
    const { partition, records, head } = this;
    const location = records?.find(numberOf(bucket)) ?? 0;
    if (location === 0 || !partition.isReadable(location)) return undefined;
    if (pieceCountIn(partition.found) === 0 && head?.pieces.has(bucket) !== true) return partition.found.value();
    return this.isReadable(bucket) ? this.read(bucket) : undefined;
  }

  /** Returns whether the bucket is local and intact. Damaged data is dropped (PartitionStore.isReadable). */
  isReadable(bucket: number): boolean {
    return this.unreadableTags(bucket).length === 0;
  }

  /** Whether part of the hash is lost. */
  get isBroken(): boolean {
    for (let bucket = 0; bucket < this.buckets; bucket++) if (this.hasLost(bucket)) return true;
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

  /** Returns a bucket's fields, which are borrowed if the bucket is a single record. */
  read(bucket: number): Uint8Array | undefined {
    const { records, head } = this;
    const { found } = this.partition;
    if (records === undefined) return this.fields;
    if (records.find(numberOf(bucket)) === 0) return undefined;
    if (pieceCountIn(found) === 0 && head?.pieces.has(bucket) !== true) return found.value();
    const pieces: (Uint8Array | undefined)[] = [];
    records.eachOf(bucket, (location, _, hasFields) => {
      if (hasFields) pieces.push(location === 0 ? undefined : found.value());
    });
    return pieces.every((piece) => piece !== undefined) ? concatBytes(pieces) : undefined;
  }
}

/** A hash that does not exist yet. */
class NoHash implements BucketSource, HashCounts {
  readonly buckets = 1;
  readonly fieldCount = 0;
  readonly valueBytes = 0;
  readonly weight = 0;
  private readonly partition: PartitionStore;

  constructor(partition: PartitionStore) {
    this.partition = partition;
  }

  tagOf(name: Uint8Array): number {
    return this.partition.hash.keyTag(name, 0, name.length);
  }

  read(): Uint8Array {
    return EMPTY_BYTES;
  }
}

/** The cost of writing a draft. */
export interface HashCost {
  readonly bytes: number;
  readonly records: number;
  readonly grows: boolean;
}

export const NO_COST: HashCost = { bytes: 0, records: 0, grows: false };

interface PlannedBucket {
  readonly bucket: number;
  readonly fields: Uint8Array;
  readonly pieces: number;
}

/** The writes that a change performs. */
export interface HashPlan {
  /** Whether everything fits in the first record. */
  readonly isSmall: boolean;
  readonly buckets: readonly PlannedBucket[];
  /** The maximum total size of the records. */
  readonly bytes: number;
  readonly largestBytes: number;
}

export class HashStore {
  private readonly deps: HashStoreDeps;
  private readonly refs = new RecordRefs();
  private readonly ended = new RecordRefs();

  constructor(deps: HashStoreDeps) {
    this.deps = deps;
  }

  /** Returns the hash whose first record is `partition.found`. */
  found(key: Uint8Array): StoredHash {
    const { partition } = this.deps;
    return new StoredHash(partition, key, partition.found);
  }

  /**
   * Returns a draft of the key's current hash, or of a new one.
   * @param steps The result of `stepsFor`.
   */
  draft(key: Uint8Array, before: StoredHash | undefined, steps: number): HashDraft {
    const { partition } = this.deps;
    const bucketBytes = bucketBytesFor(partition.table.layout, before?.head?.home ?? key);
    return new HashDraft(
      before ?? new NoHash(partition),
      bucketBytes,
      steps,
      this.hasAnySize(before) ? Infinity : SMALL_BUCKETS,
    );
  }

  /**
   * Returns whether the hash is written in the formats of cluster version 5. A hash that exceeds the earlier size limit
   * implies them.
   */
  private hasAnySize(hash: StoredHash | undefined): boolean {
    return this.deps.cap.knowsCollections || (hash?.valueBytes ?? 0) > LIMITS.maxValueBytes;
  }

  /** Returns the most that `rename` writes for the collection whose first record is `partition.found`. */
  renamingBytes(from: Uint8Array, to: Uint8Array): number {
    const { valueBytes } = this.deps.partition.found;
    const { records, head } = this.found(from);
    if (records === undefined) return recordBytes(RECORD_HASH, to.length, valueBytes, true);
    const homeBytes = records.home.length;
    const said = HEAD_BYTES + (1 + (head?.pieces.size ?? 0)) * PAIR_BYTES + homeBytes;
    return (
      recordBytes(RECORD_HASH_HEAD, to.length, said, true) + recordBytes(RECORD_BUCKET, homeBytes, to.length, false)
    );
  }

  /**
   * Rewrites the first record at `location` under another key, and writes the signpost of a large collection.
   * @param bytes The result of `renamingBytes`. There must be space for that many bytes.
   */
  rename(location: Location, key: Uint8Array, version: number, bytes: number): void {
    const { partition, commands, placement, values } = this.deps;
    const view = new RecordView();
    partition.readAt(location, view);
    const { kind, expiresAtMs, number } = view;
    const from = view.key().slice();
    const { head, records } = new StoredHash(partition, from, view);
    let value: Uint8Array = view.value().slice();
    commands.together(bytes, () => {
      values.removeFirst(partition.keyTag(from), location, view, 'delete');
      let storedBytes = 0;
      if (head !== undefined && records !== undefined) {
        storedBytes = head.storedBytes + this.putPiece(records, SIGNPOST, key);
        value = encodeHashHead({ ...head, storedBytes, home: records.home });
      }
      const size = recordBytes(kind, key.length, value.length, expiresAtMs > 0);
      const to = partition.append(placement.place('write', size), kind, key, value, version, expiresAtMs, number, size);
      values.replace(key, to, partition.keyTag(key), expiresAtMs > 0 ? size + storedBytes : 0);
    });
  }

  costOf(key: Uint8Array, before: StoredHash | undefined, draft: HashDraft): HashCost {
    if (!draft.isChanged || draft.fieldCount === 0) return NO_COST;
    const { bytes, buckets } = this.plan(key, before, draft);
    const records = buckets.reduce((sum, { pieces }) => sum + pieces, 1);
    return { bytes, records, grows: growthOf(key, before, draft) > 0 };
  }

  /**
   * Frees enough space to write the draft, using `nowMs` for expiry. Returns undefined if the hash that the draft is
   * based on had to be evicted to free space.
   * @throws DcacheError VALUE_TOO_LARGE or STORE_FULL.
   */
  makeSpace(key: Uint8Array, before: StoredHash | undefined, draft: HashDraft, nowMs: number): HashPlan | undefined {
    const { partition, room } = this.deps;
    if (draft.valueBytes > LIMITS.maxValueBytes && !this.hasAnySize(before)) {
      throw tooLarge(`the hash would have ${draft.valueBytes} bytes, at most ${LIMITS.maxValueBytes} are allowed`);
    }
    const plan = this.plan(key, before, draft);
    const { bytes, largestBytes } = plan;
    if (bytes > LIMITS.maxHashChangeBytes) {
      throw tooLarge('the change touches too much of the hash: change fewer fields at a time');
    }
    room.admitGrowth(growthOf(key, before, draft), nowMs);
    room.makeSpaceForAll(bytes, largestBytes);
    const location = partition.find(partition.keyTag(key), key, 0, key.length);
    const isThere = location !== 0 && partition.found.version === before?.version;
    return (before === undefined ? location === 0 : isThere) ? plan : undefined;
  }

  /** Writes a non-empty draft as planned. */
  write(
    key: Uint8Array,
    before: StoredHash | undefined,
    draft: HashDraft,
    plan: HashPlan,
    version: number,
    of: Collection,
  ): void {
    const { commands } = this.deps;
    commands.together(plan.bytes, () => {
      const [only] = plan.buckets;
      if (plan.isSmall && only !== undefined) this.put(RECORD_HASH, key, before, only.fields, version, 0, of);
      else this.writeBuckets(key, before, draft, plan, version, of);
    });
  }

  private writeBuckets(
    key: Uint8Array,
    before: StoredHash | undefined,
    draft: HashDraft,
    { buckets }: HashPlan,
    version: number,
    of: Collection,
  ): void {
    const { partition, values } = this.deps;
    const old = before?.head;
    const [run, home] = [old?.run ?? values.nextRun(), old?.home];
    const records = before?.records ?? new BucketRecords(partition, key, { run, home, buckets: 0, pieces: NO_PIECES });
    const pieces = new Map(old?.pieces ?? NO_PIECES);
    let storedBytes = old?.storedBytes ?? 0;
    this.ended.clear();
    for (const { bucket, fields, pieces: count } of buckets) {
      const had = bucket < records.count ? records.ofBucket(bucket) : [];
      const isListed = count > 1 && !this.hasAnySize(before);
      const written = recordsOf(bucket, fields, count, isListed);
      for (const [number, value] of written) storedBytes += this.putPiece(records, number, value);
      for (const number of had) {
        if (!written.some(([kept]) => kept === number)) storedBytes -= this.endPiece(records, number);
      }
      if (isListed) pieces.set(bucket, count);
      else pieces.delete(bucket);
    }
    for (let bucket = draft.buckets; bucket < records.count; bucket++) {
      for (const number of records.ofBucket(bucket)) storedBytes -= this.endPiece(records, number);
      pieces.delete(bucket);
    }
    const { fieldCount, valueBytes, weight } = draft;
    const head = { run, buckets: draft.buckets, fieldCount, valueBytes, weight, storedBytes, pieces, home };
    this.put(RECORD_HASH_HEAD, key, before, encodeHashHead(head), version, storedBytes, of);
  }

  /** Returns the growth in the size of the bucket records. */
  private putPiece(records: BucketRecords, number: number, value: Uint8Array): number {
    const { partition, commands, placement } = this.deps;
    const { home, run } = records;
    const size = recordBytes(RECORD_BUCKET, home.length, value.length, false);
    const to = partition.append(placement.place('write', size), RECORD_BUCKET, home, value, run, 0, number, size);
    const tag = records.tagOf(number);
    this.refs.clear();
    const old = records.find(number);
    const oldBytes = partition.found.sizeBytes;
    if (old !== 0) this.refs.add(tag, old, oldBytes);
    commands.put(to, tag, this.refs);
    return size - (old === 0 ? 0 : oldBytes);
  }

  /** Marks the piece for removal together with the previous head. Returns its size. */
  private endPiece(records: BucketRecords, number: number): number {
    const location = records.find(number);
    if (location === 0) return 0;
    const { sizeBytes } = this.deps.partition.found;
    this.ended.add(records.tagOf(number), location, sizeBytes);
    return sizeBytes;
  }

  /**
   * Writes the first record, replacing the previous one and the records removed with it.
   * @param storedBytes The stored size of the buckets.
   */
  private put(
    kind: typeof RECORD_HASH | typeof RECORD_HASH_HEAD,
    key: Uint8Array,
    before: StoredHash | undefined,
    value: Uint8Array,
    version: number,
    storedBytes: number,
    of: Collection,
  ): void {
    const { partition, placement, values } = this.deps;
    const expiresAtMs = before?.expiresAtMs ?? 0;
    const tag = partition.keyTag(key);
    const size = recordBytes(kind, key.length, value.length, expiresAtMs > 0);
    const segment = placement.place('write', size);
    const to = partition.append(segment, kind, key, value, version, expiresAtMs, collectionNumber(of), size);
    this.refs.clear();
    let oldBytes = 0;
    if (before !== undefined) {
      const old = partition.find(tag, key, 0, key.length);
      assert(old !== 0, 'what a draft was made of is there');
      oldBytes = partition.found.sizeBytes + (before.head?.storedBytes ?? 0);
      // All of the buckets, if it is small again.
      if (kind === RECORD_HASH) values.collect(tag, old, partition.found, this.refs);
      else {
        this.refs.add(tag, old, partition.found.sizeBytes);
        for (let i = 0; i < this.ended.count; i++) {
          this.refs.add(this.ended.tag(i), this.ended.location(i), this.ended.sizeBytes(i));
        }
      }
    }
    values.put(key, to, tag, this.refs, expiresAtMs > 0 ? size + storedBytes - oldBytes : 0);
  }

  private plan(key: Uint8Array, before: StoredHash | undefined, draft: HashDraft): HashPlan {
    const home = before?.head?.home;
    const pieceBytes = pieceBytesFor(this.deps.partition.table.layout, home ?? key);
    const keyBytes = Math.max(key.length, home?.length ?? 0);
    const hasAnySize = this.hasAnySize(before);
    const buckets: PlannedBucket[] = [];
    const isSmall = draft.buckets === 1 && draft.valueBytes <= pieceBytes;
    let pairs = before?.head?.pieces.size ?? 0;
    let [bytes, largestBytes] = [0, 0];
    for (const [bucket, fields] of draft.changedBuckets()) {
      const pieces = Math.min(Math.max(1, Math.ceil(fields.length / pieceBytes)), hasAnySize ? MAX_PIECES : Infinity);
      buckets.push({ bucket, fields, pieces });
      const size = recordBytes(RECORD_BUCKET, keyBytes, Math.ceil(fields.length / pieces), true);
      bytes += pieces * size;
      largestBytes = Math.max(largestBytes, size);
      if (pieces > 1 && hasAnySize) bytes += recordBytes(RECORD_BUCKET, keyBytes, PAIR_BYTES, false);
      else if (pieces > 1) pairs++;
    }
    if (isSmall) return { isSmall, buckets, bytes, largestBytes };
    const homeBytes = home === undefined ? 0 : PAIR_BYTES + home.length;
    const head = recordBytes(RECORD_HASH_HEAD, key.length, HEAD_BYTES + pairs * PAIR_BYTES + homeBytes, true);
    return { isSmall, buckets, bytes: bytes + head, largestBytes: Math.max(largestBytes, head) };
  }
}

/**
 * Returns the numbers and values of a bucket's records.
 * @param isListed Whether the head lists the bucket's pieces.
 */
function recordsOf(
  bucket: number,
  fields: Uint8Array,
  pieces: number,
  isListed: boolean,
): readonly (readonly [number, Uint8Array])[] {
  if (pieces === 1) return [[numberOf(bucket), fields]];
  const size = Math.ceil(fields.length / pieces);
  const cut = Array.from({ length: pieces }, (_, i) => {
    const number = isListed ? bucket + i * LISTED_STEP : numberOf(bucket, i + 1);
    return [number, fields.subarray(i * size, (i + 1) * size)] as const;
  });
  return isListed ? cut : [[numberOf(bucket), encodePieceCount(pieces)], ...cut];
}

/** The maximum size of the head value of a large hash, excluding the pairs. */
const HEAD_BYTES = HEAD_VALUE_BYTES + 3 * 5;
/** The maximum size of the pair for a multi-record bucket. */
const PAIR_BYTES = 6;

/** Returns approximately how much the store must grow for a draft. */
function growthOf(key: Uint8Array, before: StoredHash | undefined, draft: HashDraft): number {
  const fieldBytes = draft.valueBytes - (before?.valueBytes ?? 0);
  const buckets = draft.buckets - (before?.buckets ?? 0);
  return Math.max(0, fieldBytes + buckets * recordBytes(RECORD_BUCKET, key.length, 0, false));
}

function tooLarge(message: string): DcacheError {
  return new DcacheError('VALUE_TOO_LARGE', `${message}; nothing was changed`);
}
