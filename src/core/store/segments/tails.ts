/**
 * This module plans the patches that add bytes at the end of a string, from cluster version 15 on. They go into a fragment
 * of their own, so that the last page is not rewritten. The *tail* is the sequence of short fragments that ends the
 * string and has the highest numbers. Raft replicas decide by this module, so it is part of the format.
 *
 * Fragments of the tail merge like the digits of a binary counter, and become a page once they fill one. A byte is
 * therefore rewritten only when its fragment about doubles, a tail has at most seven fragments, and the pages of a
 * growing string have consecutive numbers, which keeps its head short.
 */
import { assert } from '../../../base/assert.js';
import type { RecordCompression } from '../compression/record-compression.js';
import { type Extents, pageBytesOf, type Span } from './extents.js';
import type { SegmentLayout } from './layout.js';
import type { PartitionStore } from './partition-store.js';
import type { FragmentChanges } from './splices.js';

/** Returns the length from which a string of one record gets a tail. Below it, a head would cost what the tail saves. */
export function minTailedBytes(layout: SegmentLayout, keyBytes: number): number {
  return Math.max(pageBytesOf(layout) / 8, 8 * keyBytes);
}

/** Returns the fragments of the tail in order. They cover less than two pages. */
export function tailOf(layout: SegmentLayout, extents: Extents): Span[] {
  const pageBytes = pageBytesOf(layout);
  const { count, valueBytes } = extents;
  const spans = extents.spans(valueBytes - pageBytes, valueBytes);
  const before = spans.findLastIndex(
    ({ number, bytes }, i) => bytes >= pageBytes || number !== count - spans.length + i,
  );
  return spans.slice(before + 1);
}

/** Returns the last fragments of the tail, which are rewritten together with this many new bytes. */
export function mergedSpans(layout: SegmentLayout, extents: Extents, addedBytes: number): Span[] {
  const pageBytes = pageBytesOf(layout);
  const tail = tailOf(layout, extents);
  if (tail.reduce((sum, { bytes }) => sum + bytes, addedBytes) >= pageBytes) return tail;
  // All fragments that are hardly longer than their headers have the same rank.
  const rankOf = (bytes: number): number => 32 - Math.clz32(Math.floor((64 * bytes) / pageBytes));
  let first = tail.length;
  for (let bytes = addedBytes; first > 0 && rankOf(tail[first - 1]!.bytes) <= rankOf(bytes); first--)
    bytes += tail[first - 1]!.bytes;
  return tail.slice(first);
}

/**
 * Plans the addition of `value` to a string, and applies it to `extents`. The fragments from `extents.count` on cease to exist.
 * @param run The version of its fragments, or undefined if it is one record with the content `small`.
 */
export function planTail(
  partition: PartitionStore,
  run: number | undefined,
  extents: Extents,
  small: Uint8Array,
  { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array },
  compression: RecordCompression | undefined,
): FragmentChanges {
  const { found, table } = partition;
  const pageBytes = pageBytesOf(table.layout);
  const merged = mergedSpans(table.layout, extents, value.length);
  const from = merged[0]?.offset ?? extents.valueBytes;
  const content = new Uint8Array(small.length + extents.valueBytes - from + value.length);
  content.set(small);
  let replacedBytes = 0;
  for (const { number, offset } of merged) {
    const location = partition.findFragment(key, partition.keyTag(key), run ?? 0, number);
    assert(location !== 0, 'every fragment of a value is in the index');
    replacedBytes += found.sizeBytes;
    content.set(partition.contents.of(found), offset - from);
  }
  content.set(value, content.length - value.length);

  extents.removeLast(merged);
  const firstNumber = extents.count;
  // A small string stays in one piece, which compresses better than pages.
  const pagedBytes = run === undefined ? 0 : content.length - (content.length % pageBytes);
  const parts: Uint8Array[] = [];
  for (let at = 0; at < pagedBytes; at += pageBytes) parts.push(content.subarray(at, at + pageBytes));
  if (pagedBytes > 0) extents.appendPages(parts.length);
  if (pagedBytes < content.length) {
    parts.push(content.subarray(pagedBytes));
    extents.append(content.length - pagedBytes);
  }
  const wanted = compression?.isWantedFor(key) === true ? compression : undefined;
  return { ...storedForms(wanted, parts, firstNumber, pageBytes / 8), replacedBytes };
}

/** Parts below `minBytes` stay uncompressed, because they gain little and are soon merged. */
function storedForms(
  compression: RecordCompression | undefined,
  parts: readonly Uint8Array[],
  firstNumber: number,
  minBytes: number,
): Omit<FragmentChanges, 'replacedBytes'> {
  const fragments = new Map<number, Uint8Array>();
  const [compressed, deferred] = [new Set<number>(), new Set<number>()];
  for (const [i, part] of parts.entries()) {
    const isWorthTrying = compression !== undefined && part.length >= minBytes;
    const bytes = isWorthTrying && compression.isImmediate ? compression.compress(part) : undefined;
    fragments.set(firstNumber + i, bytes ?? part);
    if (bytes !== undefined) compressed.add(firstNumber + i);
    else if (isWorthTrying && !compression.isImmediate) deferred.add(firstNumber + i);
  }
  return { fragments, compressed, deferred };
}
