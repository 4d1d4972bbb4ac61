/**
 * This module locates the records of a large collection. Each record carries the collection's run, a number, and its
 * *origin*, which is the key under which the collection became large.
 *
 * - A bucket is one record. A bucket that exceeds the preferred record size is split into pieces, and its own record
 *   holds only their count. The head therefore stays small, whatever lies below it. Before cluster version 5 the head
 *   listed such buckets; they are read in that form until they change.
 * - A large field has overflow records, to which a stub in its bucket leads (overflow.ts).
 * - A renamed collection keeps its origin, so that no bucket is rewritten. An extra record, the *key pointer*, then leads
 *   from the buckets to the key.
 */
import { assert } from '../../../base/assert.js';
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { unlessUndecodable } from '../../compression/undecodable-value.js';
import type { ValuePart } from '../../../protocol/replies.js';
import { decodeHeadValue } from '../segments/fragments.js';
import type { Location } from '../segments/layout.js';
import type { PartitionStore, RecordSource } from '../segments/partition-store.js';
import { isHead, RECORD_BUCKET, RECORD_HEAD, type RecordView } from '../segments/record.js';
import { bucketAt, bucketCount, type BucketTables, hasBucket, ROOT_BUCKET } from './bucket-tables.js';
import { FieldCursor } from '../../../protocol/fields.js';
import { decodeHashHead, type HashHead } from './hash-head.js';
import { numbersOf, OVERFLOW_NUMBERS, type Stub, stubAt, stubsIn } from './overflow.js';

export const MAX_PIECES = 126;
/**
 * The step between the record numbers of the pieces that a head lists. All other numbers that might collide with these
 * have one of the three highest bits set.
 */
export const LISTED_STEP = 2 ** 16;
/** The number of the record whose value is the collection's current key. */
export const KEY_POINTER = -1;

/** @param piece 1..MAX_PIECES, or 0 for the bucket's own record. */
export function numberOf(bucket: number, piece = 0): number {
  if (bucket >= ROOT_BUCKET) return (1 << 30) | (piece << 23) | (bucket - ROOT_BUCKET);
  return piece === 0 && bucket < LISTED_STEP ? bucket : (1 << 31) | (piece << 24) | bucket;
}

/** Returns the bucket to which a record belongs, or undefined for an overflow record or the key pointer. */
export function bucketOfNumber(number: number): number | undefined {
  if (number < 0) return number === KEY_POINTER ? undefined : number & (2 ** 24 - 1);
  if (number >= 2 * OVERFLOW_NUMBERS) return ROOT_BUCKET + (number & (2 ** 23 - 1));
  return number >= OVERFLOW_NUMBERS ? undefined : number % LISTED_STEP;
}

/**
 * Encodes the value of a bucket that is split into pieces. It starts with a length of 0 in two bytes, which no field
 * does.
 */
export function encodePieceCount(pieces: number): Uint8Array {
  return Uint8Array.of(0x80, 0, pieces);
}

/** Returns the piece count in a bucket's own record, or 0 if that record holds the fields itself. */
export function pieceCountIn({ bytes, keyEnd, valueEnd }: RecordView): number {
  return valueEnd - keyEnd === 3 && bytes[keyEnd] === 0x80 && bytes[keyEnd + 1] === 0 ? (bytes[keyEnd + 2] ?? 0) : 0;
}

/** Returns whether an intact record is a bucket with stubs, or a piece of a bucket, which cannot be parsed alone. */
export function mayHoldStubs(partition: RecordSource, view: RecordView): boolean {
  const number = view.number | 0;
  if (number === KEY_POINTER || (number >= 0 && number < 2 * OVERFLOW_NUMBERS && number >= LISTED_STEP)) return false;
  if (((number >>> (number < 0 ? 24 : 23)) & 0x7f) > 0) return true;
  const fields = unlessUndecodable(() => partition.contents.of(view)) ?? EMPTY_BYTES;
  for (const cursor = new FieldCursor(fields); cursor.next();) if (cursor.isStub) return true;
  return false;
}

/** @param location The record that holds the bytes, or undefined for the head. */
export type VisitContent = (part: ValuePart, location: Location | undefined) => void;

/**
 * The fragments of one large value, or the records of one collection. Any lookup of them overwrites `partition.found`.
 */
export class NumberedRecords {
  readonly origin: Uint8Array;
  readonly run: number;
  protected readonly partition: RecordSource;
  /** The number of fragments or buckets. */
  readonly count: number;
  private readonly originTag: number;

  /** @param origin The origin key, which is borrowed for as long as this object is used. */
  constructor(partition: RecordSource, origin: Uint8Array, run: number, count: number) {
    this.partition = partition;
    this.origin = origin;
    this.originTag = partition.keyTag(origin);
    this.run = run;
    this.count = count;
  }

  /** Finds a record by number, like `PartitionStore.findFragment`. */
  find(number: number): Location {
    return this.partition.findFragment(this.origin, this.originTag, this.run, number);
  }

  tagOf(number: number): number {
    return this.partition.hash.fragmentTag(this.originTag, this.run, number);
  }

  /** Visits the borrowed parts whose concatenation is the whole content. All records must be local. */
  eachWithContent(visit: VisitContent): void {
    for (let number = 0; number < this.count; number++) this.visitFound(this.find(number), visit);
  }

  protected visitFound(location: Location, visit: VisitContent): void {
    assert(location !== 0, 'every fragment of a value is in the index');
    visit(this.partition.contents.partOf(this.partition.found), location);
  }

  all(): readonly number[] {
    return Array.from({ length: this.count }, (_, number) => number);
  }
}

type BucketsOfHead = BucketTables & Pick<HashHead, 'origin' | 'run' | 'pieces' | 'root' | 'overflowBytes'>;

const NO_STUBS: readonly Stub[] = [];

export class BucketRecords extends NumberedRecords {
  private readonly listed: ReadonlyMap<number, number>;
  private readonly head: BucketsOfHead;

  constructor(partition: RecordSource, key: Uint8Array, head: BucketsOfHead) {
    super(partition, head.origin ?? key, head.run, bucketCount(head));
    this.listed = head.pieces;
    this.head = head;
  }

  /** Returns whether the bucket exists and has records of its own. */
  has(bucket: number): boolean {
    return hasBucket(this.head, bucket) && (bucket !== ROOT_BUCKET || this.head.root === undefined);
  }

  get hasOverflow(): boolean {
    return this.head.overflowBytes > 0;
  }

  /** Works like `recordsOfBucket`, for an index below `count`, and adds the overflow records of the bucket's fields. */
  recordsOfIndex(index: number): readonly number[] {
    const bucket = bucketAt(this.head, index);
    const numbers = this.recordsOfBucket(bucket);
    return this.hasOverflow ? numbers.concat(...this.stubsOf(bucket).map(numbersOf)) : numbers;
  }

  /** Returns the stubs in a bucket, which are unknown unless it is local and intact. */
  stubsOf(bucket: number): readonly Stub[] {
    return this.hasOverflow ? stubsIn(unlessUndecodable(() => this.read(bucket, true)) ?? EMPTY_BYTES) : NO_STUBS;
  }

  /** Returns a bucket's fields and stubs, which are borrowed, or undefined if they are not available. */
  read(bucket: number, verifies: boolean): Uint8Array | undefined {
    const { partition, head } = this;
    const { found } = partition;
    if (bucket === ROOT_BUCKET && head.root !== undefined) return head.root;
    const own = this.find(numberOf(bucket));
    if (own === 0 || (verifies && !partition.isVerified(own, found.sizeBytes))) return undefined;
    const isListed = this.listed.size > 0 && this.listed.has(bucket);
    if (pieceCountIn(found) === 0 && !isListed) return partition.contents.of(found);
    const pieces = this.valuesOf(this.recordsOfBucket(bucket).slice(isListed ? 0 : 1), verifies);
    return pieces && concatBytes(pieces);
  }

  /** Returns the borrowed values of records, or undefined unless they are all available. */
  valuesOf(numbers: readonly number[], verifies: boolean): readonly Uint8Array[] | undefined {
    const { partition } = this;
    const values: Uint8Array[] = [];
    for (const number of numbers) {
      const location = this.find(number);
      if (location === 0 || (verifies && !partition.isVerified(location))) return undefined;
      values.push(partition.contents.of(partition.found));
    }
    return values;
  }

  /**
   * Returns the record numbers of a bucket, its own first. Its pieces are unknown while its own record is not local.
   */
  recordsOfBucket(bucket: number): readonly number[] {
    if (!this.has(bucket)) return [];
    const listed = this.listed.get(bucket);
    if (listed !== undefined) return Array.from({ length: listed }, (_, i) => bucket + i * LISTED_STEP);
    const own = numberOf(bucket);
    const pieces = this.find(own) === 0 ? 0 : pieceCountIn(this.partition.found);
    return pieces === 0 ? [own] : Array.from({ length: 1 + pieces }, (_, piece) => numberOf(bucket, piece));
  }

  /**
   * Visits a bucket's records with one lookup each, because a whole collection has a hundred thousand. `visit` sees
   * `partition` as the lookup left it.
   */
  eachOf(bucket: number, visit: (location: Location, number: number, hasFields: boolean) => void): void {
    if (!this.has(bucket)) return;
    if (this.listed.has(bucket)) {
      for (const number of this.recordsOfBucket(bucket)) visit(this.find(number), number, true);
      return;
    }
    const own = this.find(numberOf(bucket));
    const pieces = own === 0 ? 0 : pieceCountIn(this.partition.found);
    visit(own, numberOf(bucket), pieces === 0);
    for (let piece = 1; piece <= pieces; piece++) {
      const number = numberOf(bucket, piece);
      visit(this.find(number), number, true);
    }
  }

  override eachWithContent(visit: VisitContent): void {
    if (this.hasOverflow) return this.eachResolved(visit);
    const { head } = this;
    const visitFields = (location: Location, _: number, hasFields: boolean): void => {
      if (hasFields) this.visitFound(location, visit);
    };
    for (let index = 0; index < this.count; index++) this.eachOf(bucketAt(head, index), visitFields);
    if (head.root !== undefined) visit(head.root, undefined);
  }

  /** Works like `eachWithContent`, with the overflow records in place of each stub. */
  private eachResolved(visit: VisitContent): void {
    for (let index = 0; index < this.count; index++) {
      const bucket = bucketAt(this.head, index);
      const fields = this.read(bucket, false);
      assert(fields !== undefined, 'every bucket of a collection is in the index');
      const location = this.has(bucket) ? this.find(numberOf(bucket)) : undefined;
      let from = 0;
      for (const cursor = new FieldCursor(fields); cursor.next();) {
        if (!cursor.isStub) continue;
        visit(fields.subarray(from, cursor.start), location);
        for (const number of numbersOf(stubAt(cursor))) this.visitFound(this.find(number), visit);
        from = cursor.end;
      }
      visit(fields.subarray(from), location);
    }
  }

  override all(): readonly number[] {
    const numbers = super.all().flatMap((index) => this.recordsOfIndex(index));
    return this.head.origin === undefined ? numbers : [...numbers, KEY_POINTER];
  }
}

/** Returns the records that the head in `view` describes. They are valid until the next change to the store. */
export function recordsUnder(partition: RecordSource, view: RecordView): NumberedRecords {
  if (view.kind !== RECORD_HEAD) return new BucketRecords(partition, view.key(), decodeHashHead(view));
  const { version, count } = decodeHeadValue(view);
  return new NumberedRecords(partition, view.key(), version, count);
}

/**
 * Returns the location of the head that owns the numbered record in `view`, and describes it in `partition.found`.
 * Returns 0 if the head no longer exists or, if `partition.unsettled` is set, a record needed to find it is not local.
 */
export function findHead(partition: PartitionStore, view: RecordView): Location {
  const { found } = partition;
  let key = view.key();
  if (view.kind === RECORD_BUCKET) {
    const keyPointer = partition.findFragment(key, partition.keyTag(key), view.version, KEY_POINTER);
    if (keyPointer !== 0 && partition.isReadable(keyPointer)) key = found.value();
    else if (keyPointer !== 0 || partition.unsettled !== 0) {
      partition.unsettled ||= keyPointer;
      return 0;
    }
  }
  const head = partition.find(partition.keyTag(key), key, 0, key.length);
  return head !== 0 && isHead(found.kind) && decodeHeadValue(found).version === view.version ? head : 0;
}
