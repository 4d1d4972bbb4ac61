/**
 * This module bounds what the patches of a transaction write (segments/patches.ts). They count with the pages that they
 * touch, whereas any other write of a string counts with the whole value.
 *
 * A lone patch is priced from its plan (`priceOfPatch`), but a transaction cannot be. Raft replicas refuse transactions and
 * evict by this bound, so it is part of the log format. It is also needed before memory is freed, which may evict the
 * string, for a prepared transaction, which executes later, and for patches whose plans depend on earlier ones.
 */
import { assert } from '../../../base/assert.js';
import { toLatin1 } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { isPacked, originalLength } from '../compression/blocks.js';
import { rejected, type Rejection } from '../../../protocol/replies.js';
import type { KeyRequest } from '../../../protocol/requests.js';
import {
  Extents,
  HEAD_BYTES_PER_FRAGMENT,
  MAX_EXTENT_BYTES,
  pageBytesAt,
  pageBytesOf,
  pagesBetween,
  type Span,
} from '../segments/extents.js';
import { decodeHeadValue, HEAD_VALUE_BYTES } from '../segments/fragments.js';
import { type Patch, patchOf } from '../segments/patches.js';
import { RECORD_HEAD, recordBytes } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { insertedBytesOf, type Splice } from '../segments/splice-content.js';
import { lengthAfter, splicedBytesOf, touchedSpans } from '../segments/splices.js';
import { mergedSpans, tailOf } from '../segments/tails.js';

export interface PatchCost {
  /** The requests that this cost does not cover. */
  readonly others: readonly KeyRequest[];
  bytes: number;
  records: number;
  /** The most by which the live data grows. */
  growth: number;
  /** The part of that growth which splices make up for by removing compressed fragments. */
  freedBytes: number;
  /** See `Growth.lengthens`. */
  lengthens: boolean;
}

export function costOfPatches(store: SegmentStore, requests: readonly KeyRequest[]): PatchCost {
  const cost: PatchCost = { others: requests, bytes: 0, records: 0, growth: 0, freedBytes: 0, lengthens: false };
  let byKey: Map<string, KeyRequest[]> | undefined;
  for (const request of requests)
    if (patchOf(store, request) !== undefined) (byKey ??= new Map()).set(toLatin1(request.key), []);
  if (byKey === undefined) return cost;
  for (const request of requests) byKey.get(toLatin1(request.key))?.push(request);
  const covered = new Set<KeyRequest>();
  for (const keyRequests of byKey.values()) {
    // A value may be replaced first. Any other request needs the string's length, and so the usual accounting.
    const start = keyRequests.findIndex(({ type }) => type !== 'set' && type !== 'delete');
    const patches = keyRequests.slice(start);
    // The offset of an append is known only if nothing else changes the string.
    const only = keyRequests.length === 1 && keyRequests[0] !== undefined ? patchOf(store, keyRequests[0]) : undefined;
    const tail = onlyTailOf(store, keyRequests);
    if (tail !== undefined) addTailCost(store, tail, keyRequests.length, cost);
    else if (patches.some(isSplice)) {
      if (start > 0) continue;
      addSplicesCost(store, patches, cost);
    } else if (staysSmall(store, patches)) continue;
    else if (only !== undefined) addCost(store, [], [{ ...only, type: 'overwrite' }], cost);
    else if (patches.every(isPartial)) addCost(store, keyRequests.slice(0, start), patches, cost);
    else continue;
    for (const request of patches) covered.add(request);
  }
  return { ...cost, others: requests.filter((request) => !covered.has(request)) };
}

/** Returns the first request as a patch, if it adds to the tail of its string and the others change at most its TTL. */
function onlyTailOf(store: SegmentStore, [first, ...others]: readonly KeyRequest[]): Patch | undefined {
  if (first === undefined || others.some((other) => other.type === 'overwrite' || !isPartial(other))) return undefined;
  const patch = patchOf(store, first);
  return patch?.isTail === true ? patch : undefined;
}

/** Returns whether a string is small before and after these overwrites, which then count with its whole value. */
function staysSmall(store: SegmentStore, patches: readonly KeyRequest[]): boolean {
  const { fragmentAboveBytes } = store.partition.table.layout;
  const key = patches[0]?.key;
  if (!store.limiter.formats.appendsTails || key === undefined || store.lookUp(key, store.clockMs) !== 'hit')
    return false;
  return (
    store.entry.valueBytes <= fragmentAboveBytes &&
    patches.every((patch) => patch.type !== 'overwrite' || patch.offset + patch.value.length <= fragmentAboveBytes)
  );
}

/** @param headCount The number of times that the head may be written. */
function addTailCost(store: SegmentStore, { key, offset, value }: Patch, headCount: number, cost: PatchCost): void {
  const { partition } = store;
  const { layout } = partition.table;
  store.lookUp(key, store.clockMs);
  const extents = partition.found.kind === RECORD_HEAD ? Extents.of(partition, partition.found) : undefined;
  // Without extents, either the string is one record or its fragments are not local.
  const from =
    extents === undefined
      ? Math.max(0, offset - layout.fragmentAboveBytes)
      : (mergedSpans(layout, extents, value.length)[0]?.offset ?? offset);
  const contentBytes = offset - from + value.length;
  const records = Math.ceil(contentBytes / pageBytesOf(layout)) + headCount;
  const headBytes =
    extents === undefined && from > 0 ? pageBytesOf(layout) : ((extents?.length ?? 0) + 3) * MAX_EXTENT_BYTES;
  const overhead = recordBytes(RECORD_HEAD, key.length, HEAD_VALUE_BYTES, true);
  const bytes = contentBytes + records * overhead + headCount * headBytes;
  cost.bytes += bytes;
  cost.records += records;
  // The merged fragments may have been compressed, or stored without their zeros.
  cost.growth += bytes;
  cost.lengthens = true;
}

function isPartial(request: KeyRequest): boolean {
  if (request.type === 'overwrite') return request.value.length <= LIMITS.largeValueBytes;
  return request.type === 'inspect' || (request.type === 'expire' && request.returnValue !== true);
}

export function isSplice(request: KeyRequest): request is KeyRequest & Splice {
  return request.type === 'overwrite' && request.removedBytes !== undefined;
}

/**
 * Returns the most by which a splice grows the data because compression has been turned off for its key since the
 * document was written. Fragments that are not in this store count as compressed.
 */
export function expansionOf(store: SegmentStore, splice: Splice): number {
  const { partition, values, entry } = store;
  const { found, table } = partition;
  const { key } = splice;
  if (!partition.contents.hasDictionaries || values.compression?.isWantedFor(key) !== false) return 0;
  const maxBytes = insertedBytesOf(splice) + 2 * splicedBytesOf(table.layout, true);
  if (store.lookUp(key, store.clockMs) !== 'hit') return maxBytes;
  if (!entry.mayHaveCompressedPages) return 0;
  const { version } = decodeHeadValue(found);
  const extents = Extents.of(partition, found);
  if (extents === undefined) return maxBytes;
  const spans = touchedSpans(extents, splice);
  let storedBytes = 0;
  for (const { number } of spans)
    if (partition.findFragment(key, partition.keyTag(key), version, number) !== 0) storedBytes += found.sizeBytes;
  return Math.max(0, lengthAfter(spans, splice) - storedBytes);
}

/**
 * Prices the splices of a document, and a change of its TTL. A removal is no growth, so that a full store admits it. The
 * slack covers the headers of the fragments that it divides, and its blocks until they are compressed again.
 */
function addSplicesCost(store: SegmentStore, requests: readonly KeyRequest[], cost: PatchCost): void {
  const { partition, entry } = store;
  const { layout } = partition.table;
  const splices = requests.filter(isSplice);
  const { key } = splices[0]!;
  store.lookUp(key, store.clockMs);
  const run = decodeHeadValue(partition.found).version;
  const mayBeCompressed = entry.mayHaveCompressedPages;
  const isImmediate = store.values.compression?.isImmediate === true;
  const extents = Extents.of(partition, partition.found);
  assert(extents !== undefined, 'the fragments of a value that is patched are local');
  let [bytes, records, extentCount, growth] = [0, requests.length, extents.length, 0];
  let [freedBytes, addedBytes, expandedBytes] = [0, 0, 0];
  for (const [i, splice] of splices.entries()) {
    const spans = touchedSpans(extents, splice);
    // A neighbour may be merged, and an earlier splice may have moved the boundaries at both ends.
    const remaining = lengthAfter(spans, splice);
    const neighbours = i > 0 ? 3 : Number(remaining < pageBytesOf(layout));
    const written = remaining + neighbours * splicedBytesOf(layout, true);
    const parts = Math.ceil(written / splicedBytesOf(layout, false));
    bytes += written;
    records += spans.length + 1 + parts + (extentCount - extents.length);
    extentCount += parts + 1;
    const newBytes = splice.isFilter === true ? 0 : splice.value.length;
    growth += newBytes - (mayBeCompressed || splice.isFilter === true ? 0 : splice.removedBytes);
    if (splice.isFilter !== true) {
      addedBytes += newBytes - splice.removedBytes;
      if (mayBeCompressed) freedBytes += storedBytesWithin(store, splice, run, spans);
    }
    // Raft replicas must decide alike, whatever their settings.
    if (isImmediate) expandedBytes += expansionOf(store, splice);
    else if (mayBeCompressed && newBytes >= splice.removedBytes) growth += 2 * splicedBytesOf(layout, true);
  }
  const overhead = recordBytes(RECORD_HEAD, key.length, HEAD_VALUE_BYTES, true);
  cost.bytes += bytes + records * overhead + requests.length * extentCount * MAX_EXTENT_BYTES;
  cost.records += records;
  growth = Math.max(0, growth + expandedBytes);
  cost.growth += growth;
  cost.freedBytes += Math.min(growth, freedBytes);
  cost.lengthens ||= addedBytes > 0;
}

/** Returns the stored size of the fragments that a splice removes entirely. */
function storedBytesWithin({ partition }: SegmentStore, splice: Splice, run: number, spans: readonly Span[]): number {
  const { key, offset: from, removedBytes } = splice;
  const tag = partition.keyTag(key);
  let storedBytes = 0;
  for (const { number, offset, bytes } of spans) {
    if (offset < from || offset + bytes > from + removedBytes) continue;
    if (partition.findFragment(key, tag, run, number) !== 0) storedBytes += partition.found.valueBytes;
  }
  return storedBytes;
}

function addCost(
  store: SegmentStore,
  before: readonly KeyRequest[],
  patches: readonly KeyRequest[],
  cost: PatchCost,
): void {
  const { partition, entry } = store;
  const { layout } = partition.table;
  const key = patches[0]?.key;
  if (key === undefined) return;
  const pageBytes = pageBytesOf(layout);
  const overhead = recordBytes(RECORD_HEAD, key.length, HEAD_VALUE_BYTES, true);
  const add = (bytes: number, records: number, grows: boolean): void => {
    cost.records += records;
    cost.bytes += bytes + records * overhead;
    cost.growth += (grows ? bytes : 0) + records * overhead;
  };
  const addPages = (bytes: number, grows: boolean): void => add(bytes, Math.ceil(bytes / pageBytes), grows);
  const exists = store.lookUp(key, store.clockMs) === 'hit';
  const isLarge = exists && partition.found.kind === RECORD_HEAD;
  if (exists && !isLarge && !entry.isHash) addPages(entry.valueBytes, true);
  const run = isLarge ? decodeHeadValue(partition.found).version : 0;
  // The pages of a block are written uncompressed.
  const isBlock = (number: number): boolean =>
    partition.findFragment(key, partition.keyTag(key), run, number) !== 0 && partition.found.isCompressed;
  const extents = (isLarge ? Extents.of(partition, partition.found) : undefined) ?? new Extents(layout);
  for (const request of before) {
    if (request.type !== 'set') continue;
    const hasBlocks = request.isCompressed === true && isPacked(request.value);
    addPages(hasBlocks ? originalLength(request.value) : request.value.length, false);
  }
  const headBytes = (extents.length + 8) * HEAD_BYTES_PER_FRAGMENT;
  const divided = new Set<number>();
  let length = before.length === 0 ? extents.valueBytes : 0;
  cost.growth += headBytes;
  cost.lengthens = true;
  const grows = (patch: KeyRequest): boolean =>
    patch.type === 'overwrite' && patch.offset + patch.value.length > length;
  if (store.limiter.formats.appendsTails && patches.some(grows))
    for (const { bytes } of tailOf(layout, extents)) add(bytes, 1, true);
  for (const request of patches) {
    // A string that is still small is rewritten whole.
    add(length <= layout.fragmentAboveBytes ? layout.fragmentAboveBytes + headBytes : headBytes, 1, false);
    // A TTL in the past deletes the string, so that the next patch creates all its pages.
    if (request.type === 'expire') length = 0;
    if (request.type !== 'overwrite' || request.value.length === 0) continue;
    const end = request.offset + request.value.length;
    const touchedBytes = pageBytesAt(layout, end - 1);
    addPages(request.value.length === 1 ? touchedBytes : request.value.length + 2 * touchedBytes, true);
    add(0, pagesBetween(layout, length, end), true);
    length = Math.max(length, end);
    for (const { number, offset, bytes } of extents.spans(request.offset, end)) {
      if (bytes > pageBytesAt(layout, offset) && !divided.has(number)) addPages(bytes, isBlock(number));
      divided.add(number);
    }
  }
}

/** Returns the refusal for patches that do not fit in one log entry, or undefined if they do. */
export function patchRefusal({ bytes }: PatchCost): Rejection | undefined {
  if (bytes <= LIMITS.maxPatchBytes) return undefined;
  const message = `the transaction may write ${bytes} bytes of string pages, at most ${LIMITS.maxPatchBytes} are allowed`;
  return rejected('VALUE_TOO_LARGE', `${message}; nothing was changed`);
}
