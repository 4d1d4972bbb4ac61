/**
 * This module maps the offsets of a large string to its fragments. A string that was written whole has its fragments in
 * order of number. Its head lists *extents* after the fields of fragments.ts, before cluster version 15 only once it has
 * been patched (patches.ts) or compressed (compression/blocks.ts):
 *
 *   extent := first fragment (varint) | 2 * length + isPaged (varint)
 *
 * An extent is either one fragment as first written, or consecutively numbered *pages*, which are small fragments. A
 * page may be stored without its trailing zeros. The fragments are still numbered 0..count-1, so cleaning, eviction and
 * replication need not know about extents. A fragment that no extent lists is empty (splices.ts).
 *
 * A string continues beyond 64 MiB with larger pages, so that the list of all its records still fits in the log entry
 * that removes them. Patches can make it *long*: longer than a value that may be written or read whole.
 */
import { assert } from '../../../base/assert.js';
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { concatBytes } from '../../../base/bytes.js';
import { NumberedRecords, type VisitContent } from '../collections/bucket-records.js';
import {
  decodeHeadValue,
  encodeHeadValue,
  fragmentBytesOf,
  HEAD_VALUE_BYTES,
  hasExtents,
  SUMMARY_BYTES,
  writeSummary,
} from './fragments.js';
import { type SegmentLayout, STANDARD_LAYOUT } from './layout.js';
import type { RecordSource } from './partition-store.js';
import type { RecordView } from './record.js';

interface Extent {
  readonly first: number;
  readonly bytes: number;
  readonly isPaged: boolean;
}

export const MAX_EXTENT_BYTES = 8;
/** The most that a fragment adds to a head: two extents when it is divided, and one for the growth after that. */
export const HEAD_BYTES_PER_FRAGMENT = 3 * MAX_EXTENT_BYTES;

/** Returns whether a head has space for the extents of so many fragments, however they are patched. */
export function mayListExtents(layout: SegmentLayout, fragmentCount: number): boolean {
  return fragmentCount * HEAD_BYTES_PER_FRAGMENT <= layout.largestBytes / 4;
}

/** The range of a string that one fragment covers. */
export interface Span {
  readonly number: number;
  readonly offset: number;
  readonly bytes: number;
}

/** Returns the page size, which is 4 KiB in the standard layout. It is part of the format. */
export function pageBytesOf(layout: Pick<SegmentLayout, 'fragmentAboveBytes'>): number {
  return layout.fragmentAboveBytes / 4;
}

/** An extent that begins at this offset or later has the larger pages. It is part of the format. */
const WIDE_PAGES_FROM = 64 * 1024 * 1024;

export function pageBytesAt(layout: SegmentLayout, offset: number): number {
  return offset < WIDE_PAGES_FROM ? pageBytesOf(layout) : layout.fragmentAboveBytes;
}

/** Returns the most pages that a string gains by growing from one length to another. */
export function pagesBetween(layout: SegmentLayout, from: number, end: number): number {
  if (from < WIDE_PAGES_FROM && end > WIDE_PAGES_FROM)
    return pagesBetween(layout, from, WIDE_PAGES_FROM) + pagesBetween(layout, WIDE_PAGES_FROM, end);
  return Math.ceil(Math.max(0, end - from) / pageBytesAt(layout, from));
}

const ZEROS = new Uint8Array(STANDARD_LAYOUT.fragmentAboveBytes);

export class Extents {
  /** The number of fragments. */
  count = 0;
  valueBytes = 0;
  /** The total size of the fragments' records, or undefined if the head has no summary. */
  private fragmentBytes: number | undefined;
  private readonly list: Extent[] = [];
  private readonly layout: SegmentLayout;

  constructor(layout: SegmentLayout, fragmentBytes?: number) {
    this.layout = layout;
    this.fragmentBytes = fragmentBytes;
  }

  /**
   * Returns the extents under a head, or undefined if they depend on a fragment that is not local or has a damaged
   * length. It overwrites `partition.found`.
   */
  static of(partition: RecordSource, head: RecordView): Extents | undefined {
    const extents = new Extents(partition.table.layout, fragmentBytesOf(head));
    const { count, valueBytes } = decodeHeadValue(head);
    extents.count = count;
    if (hasExtents(head)) {
      const reader = new ByteReader(head.bytes.subarray(head.keyEnd + HEAD_VALUE_BYTES, head.valueEnd));
      while (extents.valueBytes < valueBytes) {
        const first = reader.varint();
        const length = reader.varint();
        extents.push(first, length >>> 1, (length & 1) === 1);
      }
    } else {
      const records = fragmentsUnder(partition, head);
      for (let number = 0; number < count && records.find(number) !== 0; number++)
        extents.push(number, partition.found.valueBytes, false);
    }
    return extents.valueBytes === valueBytes ? extents : undefined;
  }

  /**
   * Returns the value of the head, for fragments of the given version.
   * @param isPlain Whether the fragments are uncompressed and as first written.
   */
  encode(version: number, isPlain = false): Uint8Array {
    const writer = new ByteWriter(MAX_EXTENT_BYTES * this.list.length + SUMMARY_BYTES);
    for (const { first, bytes, isPaged } of this.list) writer.varint(first).varint(2 * bytes + Number(isPaged));
    if (this.fragmentBytes !== undefined) writeSummary(writer, this.fragmentBytes, isPlain);
    return concatBytes([
      encodeHeadValue({ version, count: this.count, valueBytes: this.valueBytes }),
      writer.written(),
    ]);
  }

  /** Must be called with each change in the total size of the fragments' records. */
  onResized(growthBytes: number): void {
    if (this.fragmentBytes !== undefined) this.fragmentBytes += growthBytes;
  }

  get length(): number {
    return this.list.length;
  }

  /** Returns the fragments that overlap a range, in order. */
  spans(from: number, end: number): Span[] {
    const spans: Span[] = [];
    let start = 0;
    for (const { first, bytes, isPaged } of this.list) {
      if (start >= end) break;
      if (start + bytes > from) {
        const step = isPaged ? pageBytesAt(this.layout, start) : bytes;
        for (let i = Math.floor(Math.max(0, from - start) / step); i * step < Math.min(bytes, end - start); i++)
          spans.push({ number: first + i, offset: start + i * step, bytes: Math.min(step, bytes - i * step) });
      }
      start += bytes;
    }
    return spans;
  }

  /** Returns the range of a fragment that is longer than a page, or undefined for any other number. */
  undividedSpan(number: number): Span | undefined {
    let offset = 0;
    for (const { first, bytes, isPaged } of this.list) {
      if (first === number && !isPaged) return bytes > pageBytesOf(this.layout) ? { number, offset, bytes } : undefined;
      offset += bytes;
    }
    return undefined;
  }

  /** Divides a fragment that is longer than a page into pages. The first one keeps its number. */
  split({ number, offset, bytes }: Span): void {
    const { list, layout } = this;
    const pageBytes = pageBytesAt(layout, offset);
    const own = { first: number, bytes: pageBytes, isPaged: true };
    const rest = { first: this.count, bytes: bytes - pageBytes, isPaged: true };
    const index = list.findIndex(({ first }) => first === number);
    list.splice(index, 1, own, rest);
    this.count += Math.ceil(rest.bytes / pageBytesAt(layout, offset + pageBytes));
  }

  /** Divides a fragment into blocks of these lengths. The first one keeps its number. */
  divide({ number }: Span, lengths: readonly number[]): void {
    const blocks = lengths.map((bytes, i) => ({ first: i === 0 ? number : this.count++, bytes, isPaged: false }));
    const index = this.list.findIndex(({ first }) => first === number);
    this.list.splice(index, 1, ...blocks);
  }

  /**
   * Puts fragments of these lengths in the place of a range, which begins and ends between fragments. Returns their
   * numbers, which are those of the range and other unlisted ones as far as possible.
   */
  replace(from: number, end: number, lengths: readonly number[]): number[] {
    const pageBytes = pageBytesOf(this.layout);
    const unused = [...this.spans(from, end).map(({ number }) => number), ...this.unlisted()];
    const [before, after]: [Extent[], Extent[]] = [[], []];
    let start = 0;
    for (const { first, bytes, isPaged } of this.list.splice(0)) {
      const skipped = Math.max(0, end - start);
      if (start < from) before.push({ first, bytes: Math.min(bytes, from - start), isPaged });
      if (skipped < bytes) after.push({ first: first + skipped / pageBytes, bytes: bytes - skipped, isPaged });
      start += bytes;
    }
    const added = lengths.map((bytes, i) => ({ first: unused[i] ?? this.count++, bytes, isPaged: false }));
    this.valueBytes = 0;
    for (const { first, bytes, isPaged } of [...before, ...added, ...after]) this.push(first, bytes, isPaged);
    return added.map(({ first }) => first);
  }

  /** Returns the numbers of the fragments that splices have emptied. */
  unlisted(): number[] {
    const isListed = new Uint8Array(this.count);
    for (const { first, bytes, isPaged } of this.list)
      isListed.fill(1, first, first + (isPaged ? Math.ceil(bytes / pageBytesOf(this.layout)) : 1));
    return [...isListed.keys()].filter((number) => isListed[number] === 0);
  }

  /** Adds a fragment that covers this many bytes. */
  append(bytes: number): void {
    this.push(this.count++, bytes, false);
  }

  /** Adds whole pages, which must end before the larger ones begin. */
  appendPages(count: number): void {
    const pageBytes = pageBytesOf(this.layout);
    const last = this.list.at(-1);
    if (last?.isPaged === true && last.bytes % pageBytes !== 0) {
      this.push(this.count, count * pageBytes, true);
      this.count += count;
    } else this.growTo(this.valueBytes + count * pageBytes);
  }

  /** Removes the last fragments of the string, which must have the highest numbers. */
  removeLast(spans: readonly Span[]): void {
    for (const { bytes } of spans.toReversed()) {
      const last = this.list.pop();
      assert(last !== undefined, 'a fragment belongs to an extent');
      if (last.bytes > bytes) this.list.push({ ...last, bytes: last.bytes - bytes });
      this.valueBytes -= bytes;
      this.count--;
    }
  }

  /** Adds pages until the string has at least this length. */
  growTo(valueBytes: number): void {
    if (valueBytes <= this.valueBytes) return;
    if (valueBytes > WIDE_PAGES_FROM) this.growTo(WIDE_PAGES_FROM);
    const pageBytes = pageBytesAt(this.layout, this.valueBytes);
    const last = this.list.at(-1);
    const hasSamePages = last?.isPaged === true && pageBytesAt(this.layout, this.valueBytes - last.bytes) === pageBytes;
    if (hasSamePages && last.first + Math.ceil(last.bytes / pageBytes) === this.count) {
      this.list.pop();
      this.count = last.first;
      this.valueBytes -= last.bytes;
    }
    const bytes = valueBytes - this.valueBytes;
    this.push(this.count, bytes, true);
    this.count += Math.ceil(bytes / pageBytes);
  }

  private push(first: number, bytes: number, isPaged: boolean): void {
    this.list.push({ first, bytes, isPaged });
    this.valueBytes += bytes;
  }
}

function fragmentsUnder(partition: RecordSource, head: RecordView): NumberedRecords {
  const { version, count } = decodeHeadValue(head);
  return new NumberedRecords(partition, head.key(), version, count);
}

/** Visits the borrowed parts of a range of a large string in order. It overwrites `partition.found`. */
export function visitRange(
  partition: RecordSource,
  head: RecordView,
  from: number,
  end: number,
  visit: VisitContent,
): void {
  const records = fragmentsUnder(partition, head);
  const extents = Extents.of(partition, head);
  assert(extents !== undefined, 'the fragments of a value that is read are local');
  for (const { number, offset, bytes } of extents.spans(from, end)) {
    const location = records.find(number);
    assert(location !== 0, 'every fragment of a value is in the index');
    const [start, stop] = [Math.max(0, from - offset), Math.min(bytes, end - offset)];
    const { found, contents } = partition;
    const stored = start === 0 && stop === bytes ? contents.partOf(found) : contents.of(found).subarray(start, stop);
    if (stored.length > 0) visit(stored, location);
    if (stored.length < stop - start) visit(ZEROS.subarray(0, stop - start - stored.length), undefined);
  }
}
