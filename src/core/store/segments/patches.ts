/**
 * This module overwrites a part of a large string without rewriting the rest, from cluster version 9 on. A *patch*
 * replaces the pages that it touches and the head, in one atomic step. A fragment is divided into pages when it is first
 * touched (extents.ts), so no write ever converts a whole value. The patches of documents are planned in splices.ts,
 * and those at the end of a string in tails.ts.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { KvRequest } from '../../../protocol/requests.js';
import type { RecordCompression } from '../compression/record-compression.js';
import { Extents, mayListExtents, pageBytesAt, pageBytesOf } from './extents.js';
import { decodeHeadValue, hasExtents } from './fragments.js';
import type { SegmentLayout } from './layout.js';
import { RECORD_FRAGMENT, RECORD_HEAD, recordBytes, RecordRefs, type RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';
import { insertedBytesOf } from './splice-content.js';
import { type FragmentChanges, planSplice } from './splices.js';
import { minTailedBytes, planTail } from './tails.js';

export interface Patch {
  readonly key: Uint8Array;
  readonly offset: number;
  readonly value: Uint8Array;
  /** Whether `offset` is the length of the string, and so becomes 0 if that is evicted. */
  readonly isAppend?: true;
  /** Whether the bytes go into the tail of the string, at whose end they begin. */
  readonly isTail?: true;
  /** Set for a splice. */
  readonly removedBytes?: number;
  readonly isFilter?: true;
}

/** Every page repeats the key, so a string with a longer key is rewritten whole. */
export function longestPatchedKey(layout: Pick<SegmentLayout, 'fragmentAboveBytes'>): number {
  return pageBytesOf(layout) / 4;
}

/** Returns whether the fragments under a head may be divided into pages, which the head must then list. */
export function mayHavePages(layout: SegmentLayout, head: RecordView): boolean {
  if (head.keyEnd - head.keyStart > longestPatchedKey(layout)) return false;
  return hasExtents(head) || mayListExtents(layout, decodeHeadValue(head).count);
}

/** Returns whether an overwrite is executed as a patch. It looks up the key. */
function isPatch(store: SegmentStore, { key, offset, value, removedBytes }: Patch): boolean {
  const { found, table } = store.partition;
  if (!store.limiter.formats.hasLargeElements || key.length > longestPatchedKey(table.layout)) return false;
  if (removedBytes !== undefined)
    return (
      store.lookUp(key, store.clockMs) === 'hit' && found.kind === RECORD_HEAD && mayHavePages(table.layout, found)
    );
  if (value.length === 0 || value.length > maxPatchedBytes(table.layout)) return false;
  if (store.lookUp(key, store.clockMs) !== 'hit') return offset > table.layout.fragmentAboveBytes;
  if (!store.entry.isString) return false;
  const endsLate = offset + value.length > table.layout.fragmentAboveBytes;
  if (found.kind !== RECORD_HEAD) return endsLate;
  // A small string with a tail becomes one record again.
  if (store.limiter.formats.appendsTails && !endsLate && store.entry.valueBytes <= table.layout.fragmentAboveBytes)
    return false;
  return mayHavePages(table.layout, found);
}

/** Returns the length of a string to whose tail `value` can be added, or undefined if it cannot. It looks up the key. */
function tailOffset(store: SegmentStore, key: Uint8Array, { length }: Uint8Array): number | undefined {
  const { limiter, entry, partition } = store;
  const { found } = partition;
  const { layout } = partition.table;
  if (!limiter.formats.appendsTails || key.length > longestPatchedKey(layout)) return undefined;
  if (length === 0 || length > maxPatchedBytes(layout)) return undefined;
  if (store.lookUp(key, store.clockMs) !== 'hit' || !entry.isString) return undefined;
  const { valueBytes } = entry;
  const end = valueBytes + length;
  // Each tail may add extents, so a long head gets no more.
  const isWorthIt =
    found.kind === RECORD_HEAD
      ? end <= LIMITS.maxAssembledBytes && found.valueBytes < pageBytesOf(layout) && mayHavePages(layout, found)
      : end <= layout.fragmentAboveBytes && valueBytes >= Math.max(minTailedBytes(layout, key.length), 2 * length);
  return isWorthIt ? valueBytes : undefined;
}

function maxPatchedBytes({ largestBytes }: SegmentLayout): number {
  return Math.min(LIMITS.largeValueBytes, 4 * largestBytes);
}

/** Returns the patch as which a request is executed, or undefined if it is not one. It looks up the key. */
export function patchOf(store: SegmentStore, request: KvRequest): Patch | undefined {
  if (request.type !== 'overwrite' && (request.type !== 'append' || !store.limiter.formats.patchesAppends))
    return undefined;
  const { key, value } = request;
  const offset = tailOffset(store, key, value);
  if (request.type === 'overwrite') {
    if (request.offset === offset && request.removedBytes === undefined) return { key, offset, value, isTail: true };
    return isPatch(store, request) ? request : undefined;
  }
  if (offset !== undefined) return { key, offset, value, isAppend: true, isTail: true };
  if (store.lookUp(key, store.clockMs) !== 'hit' || store.partition.found.kind !== RECORD_HEAD) return undefined;
  const patch = { key, offset: store.entry.valueBytes, value, isAppend: true } as const;
  return isPatch(store, patch) ? patch : undefined;
}

export interface PatchPrice {
  /** The number of new records, which include the head, their size, and that of the largest. */
  readonly records: number;
  readonly bytes: number;
  readonly largestBytes: number;
  /** The change of the live data, which may be negative. */
  readonly growthBytes: number;
}

interface PatchPlan extends FragmentChanges, PatchPrice {
  /** The version of the value that is patched, or undefined if there is none. */
  readonly baseVersion: number | undefined;
  /** The version of its fragments, or undefined if it has none. */
  readonly run: number | undefined;
  readonly expiresAtMs: number;
  readonly extents: Extents;
  /** The number of fragments before the patch. */
  readonly oldCount: number;
  /** The number of its kind of document. */
  readonly typeNumber: number;
}

/**
 * Applies an overwrite for which `isPatch` holds. The key keeps its TTL. If it is evicted to free space, the patch
 * applies to an empty string, and a splice does nothing.
 * @throws DcacheError VALUE_TOO_LARGE or STORE_FULL, and then changes nothing.
 * @returns The new length of the string.
 */
export function applyPatch(store: SegmentStore, patch: Patch, version: number): number {
  const { key } = patch;
  store.checkSizes(key, checkedBytesOf(store, patch), maxGrowthOf(store));
  for (;;) {
    if (patch.removedBytes !== undefined && versionOf(store, key) === undefined) return 0;
    const plan = planPatch(store, patch, store.values.compression);
    const { bytes, largestBytes, growthBytes } = plan;
    if (growthBytes > 0) store.admitGrowth(growthBytes);
    store.allocator.makeSpaceForAll(bytes, largestBytes);
    if (versionOf(store, key) !== plan.baseVersion) continue;
    store.commands.atomically(bytes, () => write(store, key, plan, version));
    store.maintenance.afterChange(bytes);
    return plan.extents.valueBytes;
  }
}

/**
 * Returns what `applyPatch` would write now for a string, or undefined if it would refuse the size. It changes nothing,
 * and counts a tail as uncompressed. The fragments that the patch touches must be local.
 */
export function priceOfPatch(store: SegmentStore, patch: Patch): PatchPrice | undefined {
  return checkedBytesOf(store, patch) > maxGrowthOf(store) ? undefined : planPatch(store, patch, undefined);
}

/** Each new page is a record, which limits how far one patch may extend a string. */
function maxGrowthOf(store: SegmentStore): number {
  return Math.min(store.maxValueBytes, LIMITS.maxAssembledBytes);
}

function checkedBytesOf(store: SegmentStore, patch: Patch): number {
  const end = patch.offset + insertedBytesOf(patch);
  return end > LIMITS.maxAssembledBytes && versionOf(store, patch.key) !== undefined
    ? end - store.entry.valueBytes
    : end;
}

function versionOf(store: SegmentStore, key: Uint8Array): number | undefined {
  return store.lookUp(key, store.clockMs) === 'hit' ? store.entry.version : undefined;
}

/** @param compression It is used for the new fragments of a tail. */
function planPatch(store: SegmentStore, patch: Patch, compression: RecordCompression | undefined): PatchPlan {
  const { partition, entry } = store;
  const { found, table } = partition;
  const { key, removedBytes } = patch;
  const baseVersion = versionOf(store, key);
  const exists = baseVersion !== undefined;
  const [expiresAtMs, oldHeadBytes, typeNumber] = exists
    ? [entry.expiresAtMs, found.sizeBytes, found.number]
    : [0, 0, 0];
  const run = exists && found.kind === RECORD_HEAD ? decodeHeadValue(found).version : undefined;
  const small = exists && run === undefined ? entry.value() : EMPTY_BYTES;
  const extents =
    run === undefined
      ? new Extents(table.layout, store.limiter.formats.summarizesHeads ? 0 : undefined)
      : Extents.of(partition, found);
  assert(extents !== undefined, 'the fragments of a value that is patched are local');
  const oldCount = extents.count;
  let changes: FragmentChanges;
  if (patch.isTail === true && exists) changes = planTail(partition, run, extents, small, patch, compression);
  else if (removedBytes !== undefined && run !== undefined)
    changes = planSplice(store, run, extents, { ...patch, removedBytes });
  else
    changes = planPages(
      store,
      run,
      extents,
      small,
      patch.isAppend === true && !exists ? { ...patch, offset: 0 } : patch,
    );
  const headBytes = recordBytes(RECORD_HEAD, key.length, extents.encode(0).length, expiresAtMs > 0);
  let [bytes, largestBytes] = [headBytes, headBytes];
  for (const { length } of changes.fragments.values()) {
    const size = recordBytes(RECORD_FRAGMENT, key.length, length, false);
    bytes += size;
    largestBytes = Math.max(largestBytes, size);
  }
  extents.onResized(bytes - headBytes - changes.replacedBytes);
  const growthBytes = bytes - changes.replacedBytes - oldHeadBytes;
  const price = { records: changes.fragments.size + 1, bytes, largestBytes, growthBytes };
  return { baseVersion, run, expiresAtMs, extents, oldCount, typeNumber, ...changes, ...price };
}

/** Plans the patch of a string, which has the fragments of version `run` or else is `small`, and applies it to `extents`. */
function planPages(
  { partition }: SegmentStore,
  run: number | undefined,
  extents: Extents,
  small: Uint8Array,
  { key, offset, value }: Patch,
): FragmentChanges {
  const { found, table } = partition;
  const end = offset + value.length;
  let replacedBytes = 0;
  const pages = new Map<number, Uint8Array>();
  const copyIn = (at: number, bytes: Uint8Array): void => {
    for (const span of extents.spans(at, at + bytes.length)) {
      const part = bytes.subarray(Math.max(0, span.offset - at), span.offset + span.bytes - at);
      const start = Math.max(0, at - span.offset);
      const before = pages.get(span.number) ?? EMPTY_BYTES;
      const page = start + part.length <= before.length ? before : new Uint8Array(start + part.length);
      if (page !== before) page.set(before);
      page.set(part, start);
      pages.set(span.number, page);
    }
  };
  // These are the pages whose last byte the patch writes, and the untouched pages of a compressed block. Others are
  // likely to change again, and are not compressed.
  const completed = new Set<number>();
  const oldCount = extents.count;
  extents.growTo(Math.max(end, small.length));
  copyIn(0, small);
  for (const span of extents.spans(offset, end)) {
    if (run === undefined || span.number >= oldCount) continue;
    const location = partition.findFragment(key, partition.keyTag(key), run, span.number);
    assert(location !== 0, 'every fragment of a value is in the index');
    replacedBytes += found.sizeBytes;
    if (span.bytes > pageBytesAt(table.layout, span.offset)) {
      extents.split(span);
      if (found.isCompressed)
        for (const page of extents.spans(span.offset, span.offset + span.bytes)) completed.add(page.number);
    }
    copyIn(span.offset, partition.contents.of(found));
  }
  copyIn(offset, value);
  for (let number = oldCount; number < extents.count; number++) if (!pages.has(number)) pages.set(number, EMPTY_BYTES);
  for (const span of extents.spans(offset, end))
    if (span.offset + pageBytesAt(table.layout, span.offset) <= end) completed.add(span.number);
    else completed.delete(span.number);
  return { fragments: pages, deferred: completed, replacedBytes };
}

function write(store: SegmentStore, key: Uint8Array, plan: PatchPlan, version: number): void {
  const { partition, placement, values } = store;
  const { expiresAtMs, bytes, growthBytes, run = values.nextRun() } = plan;
  const tag = partition.keyTag(key);
  const superseded = new RecordRefs();
  for (const [number, page] of plan.fragments) {
    const pageTag = partition.hash.fragmentTag(tag, run, number);
    const old = number < plan.oldCount ? partition.findFragment(key, tag, run, number) : 0;
    if (old !== 0) superseded.add(pageTag, old, partition.found.sizeBytes);
    const size = recordBytes(RECORD_FRAGMENT, key.length, page.length, false);
    const segment = placement.place('write', size);
    const to = partition.append(
      segment,
      RECORD_FRAGMENT,
      key,
      page,
      run,
      0,
      number,
      size,
      plan.compressed?.has(number),
    );
    store.commands.put(to, pageTag, superseded);
    superseded.clear();
    if (plan.deferred.has(number) && values.compression?.isWantedFor(key) === true)
      values.compression.defer(pageTag, page.length);
  }
  const head = plan.extents.encode(run);
  const expires = expiresAtMs > 0;
  const size = recordBytes(RECORD_HEAD, key.length, head.length, expires);
  const segment = placement.place('write', size);
  const to = partition.append(segment, RECORD_HEAD, key, head, version, expiresAtMs, plan.typeNumber, size);
  if (plan.run === undefined) return values.replace(key, to, tag, expires ? bytes : 0, store.clockMs);
  superseded.add(tag, partition.find(tag, key, 0, key.length), partition.found.sizeBytes);
  for (let number = plan.extents.count; number < plan.oldCount; number++) {
    const merged = partition.findFragment(key, tag, run, number);
    superseded.add(partition.hash.fragmentTag(tag, run, number), merged, partition.found.sizeBytes);
  }
  values.put(key, to, tag, superseded, expires ? growthBytes : 0);
}
