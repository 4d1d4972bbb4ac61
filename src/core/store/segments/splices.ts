/**
 * This module plans the patches of documents, from cluster version 13 on. A *splice* replaces a range by bytes of any
 * length, so it cannot keep pages of one size. It rewrites the fragments at the ends of the range, empties those in
 * between, and leaves it to the extents to shift the rest. Raft replicas decide by this module, so it is part of the
 * format.
 *
 * Like the leaves of a B-tree, long fragments are divided evenly and short ones are merged, which bounds the head.
 */
import { assert } from '../../../base/assert.js';
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import type { RecordCompression, StoredForm } from '../compression/record-compression.js';
import { type Extents, pageBytesOf, type Span } from './extents.js';
import type { SegmentLayout } from './layout.js';
import type { RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';
import { insertedBy, insertedBytesOf, type Splice } from './splice-content.js';

/** What a patch does to the fragments of a value. */
export interface FragmentChanges {
  /** The new stored bytes of fragments, by number. */
  readonly fragments: ReadonlyMap<number, Uint8Array>;
  /** Those of them that are compressed, and those that a rewrite should compress. */
  readonly compressed?: ReadonlySet<number>;
  readonly deferred: ReadonlySet<number>;
  /** The size of the fragments that are superseded. */
  readonly replacedBytes: number;
}

/** Returns the most that a splice puts in one fragment. Compressed text would take more memory in smaller ones. */
export function splicedBytesOf({ fragmentAboveBytes }: SegmentLayout, isCompressed: boolean): number {
  return isCompressed ? 2 * fragmentAboveBytes : fragmentAboveBytes;
}

/** Returns the fragments that a splice touches, of which there is at least one. */
export function touchedSpans(extents: Extents, { offset, removedBytes }: Splice): Span[] {
  const from = Math.min(offset, extents.valueBytes - 1);
  return extents.spans(from, Math.max(from + 1, offset + removedBytes));
}

/** Returns the length of these fragments after the splice. */
export function lengthAfter(spans: readonly Span[], splice: Splice): number {
  return spans.reduce((sum, { bytes }) => sum + bytes, insertedBytesOf(splice) - splice.removedBytes);
}

/** Plans a splice of the fragments of version `run`, and applies it to `extents`. */
export function planSplice(store: SegmentStore, run: number, extents: Extents, splice: Splice): FragmentChanges {
  const { partition, values } = store;
  const { layout } = partition.table;
  const { key, offset, removedBytes } = splice;
  const tag = partition.keyTag(key);
  const recordOf = (number: number): RecordView => {
    const location = partition.findFragment(key, tag, run, number);
    assert(location !== 0, 'every fragment of a value is in the index');
    return partition.found;
  };
  // A decompressed content is valid only until the next one.
  const copies = (from: number, end: number): Uint8Array[] =>
    extents.spans(from, end).map((span) => {
      const content = partition.contents.of(recordOf(span.number));
      return new Uint8Array(content.subarray(Math.max(0, from - span.offset), end - span.offset));
    });

  const spans = rewrittenSpans(layout, extents, splice);
  const [from, end] = rangeOf(spans);
  const inserted = insertedBy(splice, () => concatBytes(copies(offset, offset + removedBytes)));
  const text = concatBytes([...copies(from, offset), inserted, ...copies(offset + removedBytes, end)]);
  const wasCompressed = spans.some(({ number }) => recordOf(number).isCompressed);
  const parts = evenParts(text, splicedBytesOf(layout, wasCompressed));
  const oldCount = extents.count;
  const numbers = extents.replace(
    from,
    end,
    parts.map(({ length }) => length),
  );

  const fragments = new Map(spans.map(({ number }) => [number, EMPTY_BYTES]));
  const [compressed, deferred] = [new Set<number>(), new Set<number>()];
  for (const [i, number] of numbers.entries()) {
    const part = parts[i]!;
    const form = formOf(values.compression, key, part, wasCompressed);
    fragments.set(number, form?.bytes ?? part);
    if (form === undefined) deferred.add(number);
    else if (form.isCompressed) compressed.add(number);
  }
  let replacedBytes = 0;
  for (const number of fragments.keys()) if (number < oldCount) replacedBytes += recordOf(number).sizeBytes;
  return { fragments, compressed, deferred, replacedBytes };
}

/** Compressed text stays compressed even if that saves little, because a removal has reserved no memory to grow. */
function formOf(
  compression: RecordCompression | undefined,
  key: Uint8Array,
  part: Uint8Array,
  wasCompressed: boolean,
): StoredForm | undefined {
  if (compression?.isImmediate !== true || !compression.isWantedFor(key)) return undefined;
  const bytes = wasCompressed ? compression.blocks.compress(part, part.length) : undefined;
  if (bytes !== undefined) return { bytes, isCompressed: true };
  const forms = compression.blocks.blocksOf(key, part);
  return forms?.length === 1 ? forms[0] : undefined;
}

/** Returns the touched fragments, and a small neighbour if less than a page would remain of them. */
function rewrittenSpans(layout: SegmentLayout, extents: Extents, splice: Splice): Span[] {
  const spans = touchedSpans(extents, splice);
  if (lengthAfter(spans, splice) >= pageBytesOf(layout)) return spans;
  const [from, end] = rangeOf(spans);
  const smallAt = (at: number): Span[] =>
    extents.spans(at, at + 1).filter(({ bytes }) => bytes <= splicedBytesOf(layout, true));
  const previous = smallAt(from - 1);
  return previous.length > 0 ? [...previous, ...spans] : [...spans, ...smallAt(end)];
}

function rangeOf(spans: readonly Span[]): readonly [from: number, end: number] {
  const [first, last] = [spans[0], spans.at(-1)];
  assert(first !== undefined && last !== undefined, 'a document is not empty');
  return [first.offset, last.offset + last.bytes];
}

function evenParts(text: Uint8Array, maxBytes: number): Uint8Array[] {
  const count = Math.ceil(text.length / maxBytes);
  const startOf = (i: number): number => Math.floor((i * text.length) / count);
  return Array.from({ length: count }, (_, i) => text.subarray(startOf(i), startOf(i + 1)));
}
