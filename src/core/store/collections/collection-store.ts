/**
 * This module stores collections in a segment store. A small one is one record with all its fields. A larger one is split
 * into buckets (bucket-tables.ts). Its head record holds the number of buckets, and a change writes the head and the
 * affected buckets in one log step. Other code that traverses records treats buckets like the fragments of a large value.
 */
import { assert } from '../../../base/assert.js';
import { copyBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { looksCompressible } from '../../compression/compressibility.js';
import { type Collection, collectionNumber, EXPIRING_HASH } from '../../../protocol/collection.js';
import { mayBeCompressed, minCompressedBucketBytes, type StoredForm } from '../compression/record-compression.js';
import type { MemoryLimiter } from '../reclaim/memory-limiter.js';
import type { SpaceAllocator } from '../reclaim/space-allocator.js';
import { HEAD_VALUE_BYTES } from '../segments/fragments.js';
import type { Location, SegmentLayout } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import {
  RECORD_BUCKET,
  RECORD_COLLECTION,
  RECORD_COLLECTION_HEAD,
  recordBytes,
  type RecordKind,
  RecordRefs,
  RecordView,
} from '../segments/record.js';
import type { Head } from '../segments/segment.js';
import type { Values } from '../segments/values.js';
import {
  BucketRecords,
  encodePieceCount,
  LISTED_STEP,
  MAX_PIECES,
  numberOf,
  pieceCountIn,
  KEY_POINTER,
} from './bucket-records.js';
import {
  CONVERSION_BYTES,
  GROWING_FROM_BUCKETS,
  type HashCounts,
  largeBytesFor,
  smallBytesFor,
} from './bucket-sizes.js';
import { bucketCount, FIRST_PAGE_BUCKET, ROOT_BUCKET } from './bucket-tables.js';
import { soonestExpiryIn } from './field-expiry.js';
import { CollectionDraft } from './collection-draft.js';
import { encodeHashHead, type HashHead, NO_PIECES } from './hash-head.js';
import { numbersOf, overflowNumber } from './overflow.js';
import { StoredCollection } from './stored-collection.js';

export interface CollectionStoreDeps {
  readonly partition: PartitionStore;
  readonly commands: LocationCommands;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly allocator: SpaceAllocator;
  readonly values: Values;
  /** Returns the store's clock as wall-clock time. */
  readonly wallMs: () => number;
  /** See `BucketRules`. */
  readonly earliestExpiryMs: () => number;
}

/** An overflow record leaves this much for its header, so that sixteen of them fill a segment. */
const RECORD_HEADER_BYTES = 24;

/** Returns the maximum bytes of fields in one record. */
function pieceBytesFor({ fragmentAboveBytes }: SegmentLayout, key: Uint8Array): number {
  return Math.max(fragmentAboveBytes, key.length);
}

/** Returns the maximum size of a root bucket that is stored in the head. */
export function inlineBytesFor({ fragmentAboveBytes }: SegmentLayout): number {
  return Math.min(fragmentAboveBytes, 1280);
}

/** The cost of writing a draft. */
export interface HashCost {
  /** The maximum total size of the records. */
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
export interface HashPlan extends HashCost {
  /** Whether everything fits in the first record. */
  readonly isSmall: boolean;
  readonly buckets: readonly PlannedBucket[];
  /** The root bucket, if the head holds it. */
  readonly root: Uint8Array | undefined;
  readonly largestBytes: number;
  /** The part of `bytes` that is overflow records. */
  readonly overflowBytes: number;
  /** Approximately how much the store grows. */
  readonly growthBytes: number;
}

export class CollectionStore {
  private readonly deps: CollectionStoreDeps;
  private readonly refs = new RecordRefs();
  private readonly superseded = new RecordRefs();
  private changesInRequest = 1;
  /** When the records of the change that is being written are compressed. */
  private timing: 'now' | 'later' | 'never' = 'never';

  constructor(deps: CollectionStoreDeps) {
    this.deps = deps;
  }

  /** Runs `work`, which makes this many changes for one request. They share its budget for conversions. */
  asOneRequest<Result>(changes: number, work: () => Result): Result {
    this.changesInRequest = Math.max(1, changes);
    try {
      return work();
    } finally {
      this.changesInRequest = 1;
    }
  }

  /** Returns the hash whose first record is `partition.found`. */
  found(key: Uint8Array): StoredCollection {
    const { partition } = this.deps;
    return new StoredCollection(partition, key, partition.found);
  }

  /**
   * Returns a draft of the key's current hash, or of a new one.
   * @param steps The result of `stepsFor`.
   */
  draft(
    key: Uint8Array,
    before: StoredCollection | undefined,
    steps: number,
    of: Collection = 'hash',
  ): CollectionDraft {
    const { partition, limiter } = this.deps;
    const source = before ?? new StoredCollection(partition, key, undefined);
    const origin = source.head?.origin ?? key;
    const largeBytes = largeBytesFor(partition.table.layout, origin);
    // A paged collection proves that the cluster version has risen, even to a primary that has not heard of it yet.
    const mayOverflow = limiter.formats.hasLargeElements || source.overflowBytes > 0;
    const pieceBytes = pieceBytesFor(partition.table.layout, origin);
    const isCurrent = mayOverflow || limiter.formats.hasSmallRecords || source.pageBuckets > 0;
    const rules = {
      nowMs: this.deps.wallMs(),
      earliestExpiryMs: this.deps.earliestExpiryMs(),
      largeBytes,
      smallBytes: isCurrent ? smallBytesFor(largeBytes, origin) : undefined,
      growingFrom: this.hasAnySize(before) ? Infinity : GROWING_FROM_BUCKETS,
      hasPages: isCurrent && of !== 'hash' && of !== 'set',
      overflowAboveBytes: mayOverflow ? Math.max(pieceBytes, largeBytes) : Infinity,
      overflowPieceBytes: Math.max(pieceBytes - origin.length - RECORD_HEADER_BYTES, pieceBytes >> 1),
      conversionBytes: CONVERSION_BYTES / this.changesInRequest,
      memory: limiter,
    };
    return new CollectionDraft(source, rules, steps);
  }

  /**
   * Returns whether the hash is written in the formats of cluster version 5. A hash that exceeds the earlier size limit
   * or is paged or has overflow records implies them.
   */
  private hasAnySize(hash: StoredCollection | undefined): boolean {
    if (this.deps.limiter.formats.supportsCollections) return true;
    return (
      hash !== undefined && (hash.valueBytes > LIMITS.maxAssembledBytes || hash.pageBuckets + hash.overflowBytes > 0)
    );
  }

  /** Returns the most that `rename` writes for the collection whose first record is `partition.found`. */
  renamingBytes(from: Uint8Array, to: Uint8Array): number {
    const valueBytes = this.deps.partition.found.contentBytes;
    const { records, head } = this.found(from);
    if (records === undefined || head === undefined) return recordBytes(RECORD_COLLECTION, to.length, valueBytes, true);
    const originBytes = records.origin.length;
    const headSize = headBytes(head, head.root) + (1 + head.pieces.size) * PAIR_BYTES + originBytes;
    return (
      recordBytes(RECORD_COLLECTION_HEAD, to.length, headSize, true) +
      recordBytes(RECORD_BUCKET, originBytes, to.length, false)
    );
  }

  /**
   * Rewrites the first record at `location` under another key, and writes the key pointer of a large collection.
   * @param bytes The result of `renamingBytes`. There must be space for that many bytes.
   */
  rename(location: Location, key: Uint8Array, version: number, bytes: number): void {
    const { partition, commands, values } = this.deps;
    const view = new RecordView();
    partition.readAt(location, view);
    const { kind, expiresAtMs, number } = view;
    const from = view.key().slice();
    const { head, records } = new StoredCollection(partition, from, view);
    const root = head?.root?.slice();
    // A compressed value is not copied as it is, because recompression may have passed the new key (I21).
    let value: Uint8Array = partition.contents.copyOf(view);
    this.timing = this.timingOf(key, bytes);
    values.use.onWrite(from);
    const credit = values.use.creditOf(location);
    commands.atomically(bytes, () => {
      values.removeFirst(partition.keyTag(from), location, view, 'delete');
      let storedBytes = 0;
      if (head !== undefined && records !== undefined) {
        storedBytes = head.storedBytes + this.putRecord(records, KEY_POINTER, { bytes: key, isCompressed: false });
        value = encodeHashHead({ ...head, root, storedBytes, origin: records.origin });
      }
      const [to, size] = this.appendFirst(kind, key, value, version, expiresAtMs, number);
      values.replace(key, to, partition.keyTag(key), expiresAtMs > 0 ? size + storedBytes : 0);
      values.use.setCredit(to, credit);
    });
  }

  /** Replaces bucket records by other forms of their values, and returns the new value of the head, which is borrowed. */
  replaceForms(
    hash: StoredCollection,
    forms: ReadonlyMap<number, StoredForm>,
    target: Head,
  ): { value: Uint8Array; growthBytes: number } {
    const { head, records } = hash;
    assert(head !== undefined && records !== undefined, 'only a large collection has buckets');
    // An append may move the open segment, in which the head may be.
    const root = head.root?.slice();
    let growthBytes = 0;
    for (const [number, form] of forms)
      growthBytes += this.putRecord(records, number, form, records.find(number), target);
    return { value: encodeHashHead({ ...head, root, storedBytes: head.storedBytes + growthBytes }), growthBytes };
  }

  private timingOf(key: Uint8Array, bytes: number): CollectionStore['timing'] {
    const { compression } = this.deps.values;
    if (compression?.isWantedFor(key) !== true) return 'never';
    return compression.isImmediate && bytes <= THRESHOLDS.compressedChangeBytes ? 'now' : 'later';
  }

  /** Returns the form in which the current change stores the value of the record with this tag. */
  private formOf(tag: number, value: Uint8Array): StoredForm {
    const { compression } = this.deps.values;
    if (this.timing === 'later' && looksCompressible(value)) compression?.defer(tag, value.length);
    const compressed = this.timing === 'now' ? compression?.compress(value) : undefined;
    return { bytes: compressed ?? value, isCompressed: compressed !== undefined };
  }

  /** Appends the first record of a collection, and returns its location and size. */
  private appendFirst(
    kind: RecordKind,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    number: number,
  ): readonly [Location, number] {
    const { partition, placement } = this.deps;
    const { bytes, isCompressed } = mayBeCompressed(kind, number)
      ? this.formOf(partition.keyTag(key), value)
      : { bytes: value, isCompressed: false };
    const size = recordBytes(kind, key.length, bytes.length, expiresAtMs > 0);
    const segment = placement.place('write', size);
    return [partition.append(segment, kind, key, bytes, version, expiresAtMs, number, size, isCompressed), size];
  }

  /** Returns whether a draft may be written without `makeSpace`. */
  canAppend({ valueBytes }: CollectionDraft, { bytes }: HashPlan): boolean {
    const { limiter, placement } = this.deps;
    const isAllowed = limiter.formats.supportsCollections || valueBytes <= LIMITS.maxAssembledBytes;
    return isAllowed && !limiter.isLimited && bytes <= placement.availableBytes('write');
  }

  /**
   * Frees enough space to write the draft, using `nowMs` for expiry. Returns false if the hash that the draft is
   * based on had to be evicted to free space.
   * @throws DcacheError VALUE_TOO_LARGE or STORE_FULL.
   */
  makeSpace(
    key: Uint8Array,
    before: StoredCollection | undefined,
    draft: CollectionDraft,
    plan: HashPlan,
    nowMs: number,
  ): boolean {
    const { partition, allocator } = this.deps;
    if (draft.valueBytes > LIMITS.maxAssembledBytes && !this.hasAnySize(before)) {
      throw tooLarge(`the hash would have ${draft.valueBytes} bytes, at most ${LIMITS.maxAssembledBytes} are allowed`);
    }
    const { bytes, largestBytes } = plan;
    // A transaction is admitted as a whole, and none of its parts may be refused.
    const isAdmitted = allocator.isReserved && this.deps.limiter.formats.hasLargeElements;
    if (!isAdmitted && (bytes - plan.overflowBytes > LIMITS.maxHashChangeBytes || bytes > LIMITS.maxLargeChangeBytes)) {
      throw tooLarge('the change touches too much of the hash: change fewer fields at a time');
    }
    allocator.admitGrowth(plan.growthBytes, nowMs);
    allocator.makeSpaceForAll(bytes, largestBytes);
    const location = partition.find(partition.keyTag(key), key, 0, key.length);
    const exists = location !== 0 && partition.found.version === before?.version;
    return before === undefined ? location === 0 : exists;
  }

  /** Writes a non-empty draft as planned. */
  write(
    key: Uint8Array,
    before: StoredCollection | undefined,
    draft: CollectionDraft,
    plan: HashPlan,
    version: number,
    of: Collection,
  ): void {
    const { commands } = this.deps;
    this.timing = this.timingOf(key, plan.bytes);
    commands.atomically(plan.bytes, () => {
      const only = plan.isSmall ? plan.buckets[0]?.fields : undefined;
      const expires = draft.sweep !== undefined && (only === undefined || soonestExpiryIn(only) < Infinity);
      const number = expires ? EXPIRING_HASH : collectionNumber(of);
      if (only !== undefined) this.put(RECORD_COLLECTION, key, before, only, version, 0, number);
      else this.writeBuckets(key, before, draft, plan, version, number);
    });
  }

  private writeBuckets(
    key: Uint8Array,
    before: StoredCollection | undefined,
    draft: CollectionDraft,
    { buckets, root }: HashPlan,
    version: number,
    collection: number,
  ): void {
    const { partition, values } = this.deps;
    const old = before?.head;
    const run = old?.run ?? values.nextRun();
    const records = before?.records ?? new BucketRecords(partition, key, { ...NO_BUCKETS, run });
    const listsPieces = !this.hasAnySize(before);
    const listed = listsPieces || (old?.pieces.size ?? 0) > 0 ? new Map(old?.pieces) : undefined;
    let storedBytes = old?.storedBytes ?? 0;
    this.superseded.clear();
    if (draft.overflowBytes > 0 || records.hasOverflow) storedBytes += this.writeOverflow(records, draft);
    for (const planned of buckets) {
      storedBytes += this.putBucket(records, planned, listsPieces, listed?.has(planned.bucket) === true);
      if (listsPieces && planned.pieces > 1) listed?.set(planned.bucket, planned.pieces);
      else listed?.delete(planned.bucket);
    }
    for (let bucket = draft.buckets; bucket < (old?.buckets ?? 0); bucket++) {
      storedBytes -= this.removeBucket(records, bucket);
      listed?.delete(bucket);
    }
    for (let index = draft.pageBuckets; index < (old?.pageBuckets ?? 0); index++)
      storedBytes -= this.removeBucket(records, FIRST_PAGE_BUCKET + index);
    if (root !== undefined || draft.pageBuckets === 0) storedBytes -= this.removeBucket(records, ROOT_BUCKET);
    const head: HashHead = {
      run,
      buckets: draft.buckets,
      pageBuckets: draft.pageBuckets,
      isMixed: draft.isMixed,
      fieldCount: draft.fieldCount,
      valueBytes: draft.valueBytes,
      weight: draft.weight,
      pageWeight: draft.pageWeight,
      overflowBytes: draft.overflowBytes,
      nextOverflow: draft.nextOverflow,
      sweep: draft.sweep,
      storedBytes,
      pieces: listed ?? NO_PIECES,
      origin: old?.origin,
      root,
    };
    this.put(RECORD_COLLECTION_HEAD, key, before, encodeHashHead(head), version, storedBytes, collection);
  }

  /** Returns the growth in the size of the overflow records. */
  private writeOverflow(records: BucketRecords, { addedOverflow, removedOverflow = [] }: CollectionDraft): number {
    let growth = 0;
    for (const number of removedOverflow.flatMap(numbersOf)) growth -= this.removePiece(records, number);
    for (const [first, pieces] of addedOverflow ?? [])
      for (const [i, piece] of pieces.entries()) growth += this.putPiece(records, overflowNumber(first + i), piece, 0);
    return growth;
  }

  /**
   * Returns the growth in the size of the bucket records.
   * @param listsPieces Whether the new head lists the pieces of a bucket.
   * @param wasListed Whether the old head does so for this one.
   */
  private putBucket(records: BucketRecords, planned: PlannedBucket, listsPieces: boolean, wasListed: boolean): number {
    const { bucket, fields, pieces } = planned;
    const own = records.find(numberOf(bucket));
    if (pieces === 1 && !wasListed && (own === 0 || pieceCountIn(this.deps.partition.found) === 0))
      return this.putPiece(records, numberOf(bucket), fields, own);
    const previous = records.recordsOfBucket(bucket);
    const written = recordsOf(bucket, fields, pieces, listsPieces);
    let growth = 0;
    for (const [number, value] of written) growth += this.putPiece(records, number, value);
    for (const number of previous)
      if (!written.some(([kept]) => kept === number)) growth -= this.removePiece(records, number);
    return growth;
  }

  /**
   * Returns the growth in the size of the bucket records.
   * @param old The record to replace, which the last lookup has found.
   */
  private putPiece(records: BucketRecords, number: number, value: Uint8Array, old = records.find(number)): number {
    if (this.timing === 'never' || value.length < minCompressedBucketBytes(this.deps.partition.table.layout))
      return this.putRecord(records, number, { bytes: value, isCompressed: false }, old);
    return this.putRecord(records, number, this.formOf(records.tagOf(number), value), old);
  }

  /** Works like `putPiece`, for a value in its stored form. */
  private putRecord(
    records: BucketRecords,
    number: number,
    form: StoredForm,
    old = records.find(number),
    target: Head = 'write',
  ): number {
    const { partition, commands, placement } = this.deps;
    const { bytes, isCompressed } = form;
    const { origin, run } = records;
    const oldBytes = old === 0 ? 0 : partition.found.sizeBytes;
    const size = recordBytes(RECORD_BUCKET, origin.length, bytes.length, false);
    const segment = placement.place(target, size);
    const to = partition.append(segment, RECORD_BUCKET, origin, bytes, run, 0, number, size, isCompressed);
    const tag = records.tagOf(number);
    this.refs.clear();
    if (old !== 0) this.refs.add(tag, old, oldBytes);
    commands.put(to, tag, this.refs);
    return size - oldBytes;
  }

  private removeBucket(records: BucketRecords, bucket: number): number {
    let bytes = 0;
    for (const number of records.recordsOfBucket(bucket)) bytes += this.removePiece(records, number);
    return bytes;
  }

  /** Marks the piece for removal together with the previous head. Returns its size. */
  private removePiece(records: BucketRecords, number: number): number {
    const location = records.find(number);
    if (location === 0) return 0;
    const { sizeBytes } = this.deps.partition.found;
    this.superseded.add(records.tagOf(number), location, sizeBytes);
    return sizeBytes;
  }

  /**
   * Writes the first record, replacing the previous one and the records removed with it.
   * @param storedBytes The stored size of the buckets.
   */
  private put(
    kind: typeof RECORD_COLLECTION | typeof RECORD_COLLECTION_HEAD,
    key: Uint8Array,
    before: StoredCollection | undefined,
    value: Uint8Array,
    version: number,
    storedBytes: number,
    collection: number,
  ): void {
    const { partition, values } = this.deps;
    const expiresAtMs = before?.expiresAtMs ?? 0;
    const tag = partition.keyTag(key);
    const [to, size] = this.appendFirst(kind, key, value, version, expiresAtMs, collection);
    this.refs.clear();
    let oldBytes = 0;
    if (before !== undefined) {
      const old = partition.find(tag, key, 0, key.length);
      assert(old !== 0, 'the buckets of a draft are local');
      oldBytes = partition.found.sizeBytes + (before.head?.storedBytes ?? 0);
      // This collects all buckets, because the collection has become small again.
      if (kind === RECORD_COLLECTION) values.collect(tag, old, partition.found, this.refs);
      else {
        this.refs.add(tag, old, partition.found.sizeBytes);
        for (let i = 0; i < this.superseded.count; i++) {
          this.refs.add(this.superseded.tag(i), this.superseded.location(i), this.superseded.sizeBytes(i));
        }
      }
    }
    values.put(key, to, tag, this.refs, expiresAtMs > 0 ? size + storedBytes - oldBytes : 0);
  }

  /** Plans the writes for a changed, non-empty draft. */
  plan(key: Uint8Array, before: StoredCollection | undefined, draft: CollectionDraft): HashPlan {
    const { layout } = this.deps.partition.table;
    const old = before?.head;
    const origin = old?.origin;
    const pieceBytes = pieceBytesFor(layout, origin ?? key);
    const keyBytes = Math.max(key.length, origin?.length ?? 0);
    const hasAnySize = this.hasAnySize(before);
    const buckets: PlannedBucket[] = [];
    const isSmall = bucketCount(draft) === 1 && draft.valueBytes <= pieceBytes;
    const root = inlineRootOf(draft, old, inlineBytesFor(layout));
    let pairs = old?.pieces.size ?? 0;
    let bytes = 0;
    let largestBytes = 0;
    let records = 1;
    if (draft.addedOverflow !== undefined) {
      for (const { length } of [...draft.addedOverflow.values()].flat()) {
        const size = recordBytes(RECORD_BUCKET, keyBytes, length, false);
        bytes += size;
        records++;
        largestBytes = Math.max(largestBytes, size);
      }
    }
    const overflowBytes = bytes;
    for (const [bucket, fields] of draft.changed) {
      if (bucket === ROOT_BUCKET && root !== undefined) continue;
      const pieces = Math.min(Math.max(1, Math.ceil(fields.length / pieceBytes)), hasAnySize ? MAX_PIECES : Infinity);
      buckets.push({ bucket, fields, pieces });
      const size = recordBytes(RECORD_BUCKET, keyBytes, Math.ceil(fields.length / pieces), true);
      bytes += pieces * size;
      records += pieces;
      largestBytes = Math.max(largestBytes, size);
      if (pieces > 1 && hasAnySize) bytes += recordBytes(RECORD_BUCKET, keyBytes, PAIR_BYTES, false);
      else if (pieces > 1) pairs++;
    }
    if (!isSmall) {
      const originBytes = origin === undefined ? 0 : PAIR_BYTES + origin.length;
      const valueBytes = headBytes(draft, root) + pairs * PAIR_BYTES + originBytes;
      const head = recordBytes(RECORD_COLLECTION_HEAD, key.length, valueBytes, true);
      bytes += head;
      largestBytes = Math.max(largestBytes, head);
    }
    const growthBytes = growthOf(key, before, draft);
    return { isSmall, buckets, root, bytes, largestBytes, overflowBytes, records, growthBytes, grows: growthBytes > 0 };
  }
}

const NO_BUCKETS = {
  buckets: 0,
  pageBuckets: 0,
  isMixed: false,
  overflowBytes: 0,
  pieces: NO_PIECES,
  origin: undefined,
  root: undefined,
};

/** Returns the root bucket if the new head holds it. An unchanged one is copied, because making space may move it. */
function inlineRootOf(draft: CollectionDraft, old: HashHead | undefined, maxBytes: number): Uint8Array | undefined {
  if (draft.pageBuckets === 0) return undefined;
  const changed = draft.changed.get(ROOT_BUCKET);
  if (changed === undefined) return old?.root && copyBytes(old.root);
  return changed.length <= maxBytes ? changed : undefined;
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

/** Returns the maximum size of a head's value, excluding the pairs and the origin. */
function headBytes({ pageBuckets, overflowBytes, sweep }: HashCounts, root: Uint8Array | undefined): number {
  const optionalBytes = (overflowBytes === 0 ? 0 : 12) + (sweep === undefined ? 0 : 21);
  return HEAD_VALUE_BYTES + 3 * 5 + optionalBytes + (pageBuckets === 0 ? 0 : 12 + (root?.length ?? 0));
}

/** The maximum size of the pair for a multi-record bucket. */
const PAIR_BYTES = 6;

/** Returns approximately how much the store must grow for a draft. */
function growthOf(key: Uint8Array, before: StoredCollection | undefined, draft: CollectionDraft): number {
  const fieldBytes = draft.valueBytes - (before?.valueBytes ?? 0);
  // A page that moves to the page table takes a bucket there before the field table gives one up.
  if (fieldBytes <= 0 && draft.pageBuckets > 0) return 0;
  const buckets = bucketCount(draft) - (before === undefined ? 0 : bucketCount(before));
  return Math.max(0, fieldBytes + buckets * recordBytes(RECORD_BUCKET, key.length, 0, false));
}

function tooLarge(message: string): DcacheError {
  return new DcacheError('VALUE_TOO_LARGE', `${message}; nothing was changed`);
}
