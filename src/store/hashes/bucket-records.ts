/**
 * How the records of a large collection are found. Each bears the run of the collection, a number, and its *home*: the key under which it became large.
 *
 * - A bucket is one record. One that is larger than records should be is cut into pieces, and its own record only says into how many. So the head stays
 *   small, whatever there is below it. Before cluster version 5 the head listed such buckets; they are read as they are until they change.
 * - A collection that is renamed keeps its home, so that no bucket is written. One more record, the *signpost*, then leads from buckets to the key.
 */
import { decodeHeadValue } from '../segments/fragments.js';
import type { Location } from '../segments/layout.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { isHead, RECORD_BUCKET, RECORD_HEAD, type RecordView } from '../segments/record.js';
import { decodeHashHead, type HashHead } from './hash-head.js';

/** As many kilobytes as a store has. */
export const MAX_BUCKETS = 2 ** 24;
export const MAX_PIECES = 126;
/** Between the numbers of the pieces that a head lists. All others that might meet these are negative. */
export const LISTED_STEP = 2 ** 16;
/** Number of the record whose value is the key. */
export const SIGNPOST = -1;

/** @param piece 1..MAX_PIECES; 0: the bucket's own record */
export function numberOf(bucket: number, piece = 0): number {
  return piece === 0 && bucket < LISTED_STEP ? bucket : (1 << 31) | (piece << 24) | bucket;
}

/** The value of a bucket that is in pieces. No field begins so: it is a length of 0 in two bytes. */
export function encodePieceCount(pieces: number): Uint8Array {
  return Uint8Array.of(0x80, 0, pieces);
}

/** Of a bucket's own record; 0: it has the fields itself. */
export function pieceCountIn({ bytes, keyEnd, valueEnd }: RecordView): number {
  return valueEnd - keyEnd === 3 && bytes[keyEnd] === 0x80 && bytes[keyEnd + 1] === 0 ? (bytes[keyEnd + 2] ?? 0) : 0;
}

/** Fragments of one large value, or the records of one collection. Whatever looks for them leaves `partition.found` elsewhere. */
export class NumberedRecords {
  readonly home: Uint8Array;
  readonly run: number;
  protected readonly partition: PartitionStore;
  /** Of fragments, or of buckets. */
  readonly count: number;
  private readonly homeTag: number;

  /** @param home borrowed for as long as this is used */
  constructor(partition: PartitionStore, home: Uint8Array, run: number, count: number) {
    this.partition = partition;
    this.home = home;
    this.homeTag = partition.keyTag(home);
    this.run = run;
    this.count = count;
  }

  /** As `PartitionStore.findFragment`. */
  find(number: number): Location {
    return this.partition.findFragment(this.home, this.homeTag, this.run, number);
  }

  tagOf(number: number): number {
    return this.partition.hash.fragmentTag(this.homeTag, this.run, number);
  }

  /** Finds those whose values, one behind the other, are the whole. */
  eachWithContent(visit: (location: Location) => void): void {
    for (let number = 0; number < this.count; number++) visit(this.find(number));
  }

  all(): readonly number[] {
    return Array.from({ length: this.count }, (_, number) => number);
  }
}

export class BucketRecords extends NumberedRecords {
  private readonly listed: ReadonlyMap<number, number>;
  private readonly hasSignpost: boolean;

  constructor(partition: PartitionStore, key: Uint8Array, head: Pick<HashHead, 'home' | 'run' | 'buckets' | 'pieces'>) {
    super(partition, head.home ?? key, head.run, head.buckets);
    this.listed = head.pieces;
    this.hasSignpost = head.home !== undefined;
  }

  /** Numbers of the records of a bucket, its own first. Of pieces nothing is known while that one is elsewhere. */
  ofBucket(bucket: number): readonly number[] {
    const listed = this.listed.get(bucket);
    if (listed !== undefined) return Array.from({ length: listed }, (_, i) => bucket + i * LISTED_STEP);
    const own = numberOf(bucket);
    const pieces = this.find(own) === 0 ? 0 : pieceCountIn(this.partition.found);
    return pieces === 0 ? [own] : Array.from({ length: 1 + pieces }, (_, piece) => numberOf(bucket, piece));
  }

  /** Finds them, each once: a whole collection has a hundred thousand. `visit` is called with `partition` as the search has left it. */
  eachOf(bucket: number, visit: (location: Location, number: number, hasFields: boolean) => void): void {
    if (this.listed.has(bucket)) {
      for (const number of this.ofBucket(bucket)) visit(this.find(number), number, true);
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

  override eachWithContent(visit: (location: Location) => void): void {
    const visitFields = (location: Location, _: number, hasFields: boolean): void => {
      if (hasFields) visit(location);
    };
    for (let bucket = 0; bucket < this.count; bucket++) this.eachOf(bucket, visitFields);
  }

  override all(): readonly number[] {
    const numbers = super.all().flatMap((bucket) => this.ofBucket(bucket));
    return this.hasSignpost ? [...numbers, SIGNPOST] : numbers;
  }
}

/** Those that the head in `view` describes. Valid until the next change of the store. */
export function recordsUnder(partition: PartitionStore, view: RecordView): NumberedRecords {
  if (view.kind !== RECORD_HEAD) return new BucketRecords(partition, view.key(), decodeHashHead(view));
  const { version, count } = decodeHeadValue(view);
  return new NumberedRecords(partition, view.key(), version, count);
}

/**
 * Location of the head that the numbered record in `view` belongs to, described in `partition.found`. 0: there is none any more, or, if
 * `partition.unsettled` says so, the way to it is elsewhere.
 */
export function headOver(partition: PartitionStore, view: RecordView): Location {
  const { found } = partition;
  let key = view.key();
  if (view.kind === RECORD_BUCKET) {
    const signpost = partition.findFragment(key, partition.keyTag(key), view.version, SIGNPOST);
    if (signpost !== 0 && partition.isReadable(signpost)) key = found.value();
    else if (signpost !== 0 || partition.unsettled !== 0) {
      partition.unsettled ||= signpost;
      return 0;
    }
  }
  const head = partition.find(partition.keyTag(key), key, 0, key.length);
  return head !== 0 && isHead(found.kind) && decodeHeadValue(found).version === view.version ? head : 0;
}
