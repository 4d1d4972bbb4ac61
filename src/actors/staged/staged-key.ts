/**
 * Holds what a staged program has fetched of one key. It fetches in parts of bounded size, and more with each round
 * trip (docs/internals/staged-batches.md#reading).
 */
import { assert } from '../../base/assert.js';
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { fromLatin1 } from '../../base/bytes.js';
import { groupsOf } from '../../base/groups.js';
import type { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { pageTagOf } from '../../core/store/collections/bucket-tables.js';
import { encodeFields, type Field, fieldsIn } from '../../protocol/fields.js';
import { encodeAny } from '../../protocol/codecs/any-value.js';
import type { GetRequest } from '../../protocol/requests.js';
import { describeRead, FetchedKey, pagesAround } from '../locked-keys/fetched-keys.js';
import { fullRead } from '../locked-keys/key-snapshots.js';

const PART_BYTES = LIMITS.valuePieceBytes;
const MAX_NAMES = 256;
const MAX_READ_AHEAD = 16_384;
const READ_AHEAD_FACTOR = 4;
const SAMPLE_FIELDS = 8;
/** Fields are decoded and indexed one by one, so they cost this many times as much as the bytes of a string. */
const FIELD_COST_FACTOR = 8;
/** Branches are numbered between the leaves, so adjacent leaves may have numbers this far apart. */
const ADJACENT_DISTANCE = 3;

/** A value that is being fetched whole. */
interface Download {
  readonly writer: ByteWriter;
  /** The read that comes next, or is in flight. */
  read: GetRequest;
}

export class StagedKey extends FetchedKey {
  private download: Download | undefined;
  /** All fields of a collection that was downloaded. */
  private all: Field[] | undefined;
  /** The reads that follow from replies. */
  private followUps: GetRequest[] | undefined;
  private scanPagesAhead = 0;
  /** How far the last read-ahead in each tree of the collection has reached, by the prefix of its pages. */
  private pagesAhead: Map<string, number> | undefined;

  get isWhole(): boolean {
    return this.fullValue !== undefined || this.download !== undefined;
  }

  override get hasMisses(): boolean {
    return super.hasMisses || this.followUps !== undefined;
  }

  /** Whether the program has asked for the whole value. */
  get needsFullValue(): boolean {
    return this.missedReads?.has(describeRead(fullRead(this.key, this.snapshot.of))) === true;
  }

  /** The cost of fetching the whole value, in the unit of `StagedKeys.costBytes`. */
  get fullFetchCostBytes(): number {
    const { of, valueBytes } = this.snapshot;
    return of === undefined ? valueBytes : valueBytes * FIELD_COST_FACTOR;
  }

  /** Returns whether it is cheaper to fetch the whole value than to go on at this cost for each miss. */
  isFullFetchCheaper(costBytes: number): boolean {
    const { fieldCount } = this.snapshot;
    if (this.missedFields !== undefined && 4 * this.missedFields.size >= fieldCount) return true;
    return this.roundTrips > 0 && this.fullFetchCostBytes <= costBytes;
  }

  override answer(request: GetRequest): Uint8Array | undefined {
    const { hash } = request;
    const { all, fullValue } = this;
    if (hash?.type === 'some' && fullValue !== undefined && all !== undefined && all.length > SAMPLE_FIELDS)
      return encodeFields(
        Array.from({ length: SAMPLE_FIELDS }, (_, i) => all[(hash.at + i) % all.length] ?? []).flat(),
      );
    if (hash?.type !== 'any') return super.answer(request);
    const { of, as } = this.snapshot;
    const value = super.answer(fullRead(this.key, of, as));
    return value && encodeAny(of ?? as, value);
  }

  requestFullValue(): void {
    const { valueBytes, of, as } = this.snapshot;
    const read = valueBytes <= PART_BYTES / 8 ? fullRead(this.key, of, as) : this.partAt(0);
    this.download = { writer: new ByteWriter(valueBytes), read };
    this.followUp(read);
  }

  /** Yields the reads for all misses so far. Their replies may lead to more. */
  *reads(): Generator<GetRequest, void> {
    const { key, missedFields, missedReads, followUps = [] } = this;
    const { of, valueBytes, fieldCount } = this.snapshot;
    this.missedFields = this.missedReads = this.followUps = undefined;
    yield* followUps;
    if ((missedFields ?? missedReads) === undefined) return;
    const ahead = Math.min(2 ** this.roundTrips++ - 1, MAX_READ_AHEAD);
    this.scanPagesAhead = ahead;
    for (const read of missedReads?.values() ?? []) if (!this.isWhole || read.hash?.type === 'page') yield read;
    if (missedReads?.size === 1 && !this.isWhole)
      for (const read of missedReads.values()) yield* this.rangesAfter(read, ahead);
    if (of === undefined || missedFields === undefined || this.isWhole) return;
    const averageBytes = valueBytes / fieldCount;
    const maxPages = of === 'hash' || of === 'set' ? 0 : Math.min(MAX_READ_AHEAD, (32 * PART_BYTES) / averageBytes);
    const wanted = this.withNeighbours(missedFields, maxPages);
    for (const names of groupsOf(wanted, MAX_NAMES, PART_BYTES, ({ length }) => length + averageBytes))
      yield { type: 'get', key, hash: { type: 'fields', names, of } };
  }

  override onReply(request: GetRequest, value: Uint8Array): boolean {
    const { hash } = request;
    if (request === this.download?.read) {
      this.onPart(this.download, value);
      return false;
    }
    const next = hash?.type === 'page' && this.scanPagesAhead-- > 0 ? new ByteReader(value).varint() : 0;
    if (hash?.type === 'page' && next > 0) this.followUp({ ...request, hash: { ...hash, from: next } });
    return super.onReply(request, value);
  }

  /** Halves a read of fields that the owner cannot answer at once. */
  onTooLarge(request: GetRequest): void {
    const { hash } = request;
    assert(hash?.type === 'fields' && hash.names.length > 1, 'only a read of several fields is too large');
    const half = hash.names.length >> 1;
    for (const names of [hash.names.slice(0, half), hash.names.slice(half)])
      this.followUp({ ...request, hash: { ...hash, names } });
  }

  private onPart(download: Download, value: Uint8Array): void {
    const { writer, read } = download;
    const { of, valueBytes } = this.snapshot;
    const reader = new ByteReader(value);
    const start = writer.length;
    let next = read.hash?.type === 'page' ? reader.varint() : 0;
    writer.raw(reader.raw(reader.remaining));
    if (of === undefined) next = writer.length < valueBytes ? writer.length : 0;
    else {
      const fields = fieldsIn(writer.written().subarray(start));
      this.addFields(fields);
      for (const field of fields) (this.all ??= []).push(field);
    }
    if (next > 0) return this.followUp((download.read = this.partAt(next)));
    this.fullValue = writer.written();
    this.download = undefined;
  }

  /** @param from An offset in a string, or a scan position in a collection. */
  private partAt(from: number): GetRequest {
    const { key } = this;
    const { of, as } = this.snapshot;
    if (of === undefined) return { type: 'get', key, as, range: { first: from, last: from + PART_BYTES - 1 } };
    return { type: 'get', key, hash: { type: 'page', from, limit: THRESHOLDS.fieldsPerPage, of } };
  }

  /** A command such as BITCOUNT reads a long string in ranges of one length. */
  private *rangesAfter({ key, range, as }: GetRequest, count: number): Generator<GetRequest, void> {
    const { valueBytes } = this.snapshot;
    const length = range === undefined || range.first < 0 ? 0 : range.last - range.first + 1;
    if (range === undefined || length < PART_BYTES / 8) return;
    const end = Math.min(valueBytes, range.last + 1 + count * length);
    for (let first = range.last + 1; first < end; first += length)
      yield { type: 'get', key, as, range: { first, last: Math.min(first + length, valueBytes) - 1 } };
  }

  private followUp(read: GetRequest): void {
    (this.followUps ??= []).push(read);
  }

  /** Pages are numbered as they are created, so those around the first missing one usually hold the adjacent elements. */
  private *withNeighbours(wanted: LargeMap<Uint8Array>, maxPages: number): Generator<Uint8Array, void> {
    let page: string | undefined;
    for (const [text, name] of wanted) {
      if (page === undefined && pageTagOf(name) !== undefined) page = text;
      yield name;
    }
    const [, prefix = '', digits] = /^(.*\D)(\d+)$/s.exec(page ?? '') ?? [];
    if (digits === undefined) return;
    const around = (distance: number): string[] => pagesAround(prefix, Number(digits), distance);
    // A descent from the root misses a page at each level, and needs no others.
    if (!around(ADJACENT_DISTANCE).some((text) => this.fields?.has(text))) return;
    const distance = READ_AHEAD_FACTOR * (this.pagesAhead?.get(prefix) ?? 1);
    (this.pagesAhead ??= new Map()).set(prefix, distance);
    for (const text of around(Math.min(distance, maxPages)))
      if (!wanted.has(text) && this.fields?.has(text) !== true) yield fromLatin1(text);
  }
}
