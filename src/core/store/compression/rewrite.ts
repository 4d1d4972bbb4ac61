/**
 * This module replaces records by other stored forms of the same bytes. Only memory usage changes: versions and expiry
 * times stay, a key that was read still counts as used, and watchers are not notified.
 *
 * A *rewrite* is planned ahead, and in raft mode on another node. Each record is therefore replaced only if its new form
 * decompresses to what the record holds at that moment, which every replica decides alike (I69).
 */
import { bytesEqual, concatBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { unlessUndecodable } from '../../compression/undecodable-value.js';
import { recordsUnder } from '../collections/bucket-records.js';
import { StoredCollection } from '../collections/stored-collection.js';
import { isRejection } from '../kv-decisions.js';
import { Extents, HEAD_BYTES_PER_FRAGMENT, pageBytesOf } from '../segments/extents.js';
import { decodeHeadValue } from '../segments/fragments.js';
import { MAX_SEGMENTS, offsetOf, PAGE_BYTES, segmentOf } from '../segments/layout.js';
import { mayHavePages } from '../segments/patches.js';
import {
  isHead,
  RECORD_FRAGMENT,
  RECORD_COLLECTION_HEAD,
  RECORD_VALUE,
  recordBytes,
  RecordRefs,
  RecordView,
} from '../segments/record.js';
import type { Head } from '../segments/segment.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { MIN_FRAGMENT_BYTES, Values } from '../segments/values.js';
import { contentBytesOf } from './blocks.js';
import { mayBeCompressed, type Rewrite, type RewrittenRecord, type StoredForm } from './record-compression.js';
import type { RecordContents } from './record-contents.js';
import { documentOf } from '../../../protocol/data-types.js';

export interface RewriteCost {
  /** The most that is written, and the largest record of it. */
  readonly bytes: number;
  readonly largestBytes: number;
  readonly recordCount: number;
  /** Approximately how much the live data grows, which is negative if it shrinks. */
  readonly growthBytes: number;
}

/** Returns the cost of a rewrite, or undefined if nothing is left of it. It changes nothing. */
export function costOfRewrite(store: SegmentStore, rewrite: Rewrite): RewriteCost | undefined {
  return prepare(store, rewrite, false);
}

/** Applies what is still valid of a rewrite. If there is no space for that, the records stay as they are. */
export function applyRewrite(store: SegmentStore, rewrite: Rewrite): void {
  const planned = prepare(store, rewrite, true);
  if (planned === undefined) return;
  const { limiter, allocator } = store;
  // Entries from before cluster version 11 may evict, and must replay identically (I79).
  if (limiter.formats.protectsKeys && planned.growthBytes > limiter.headroomBytes) return;
  const makeSpace = (): Head | undefined => tryMakeSpace(store, planned);
  const head = limiter.formats.protectsKeys ? allocator.withoutEviction(makeSpace) : makeSpace();
  if (head === undefined) return store.values.compression?.onRefused();
  // Making space may have moved or evicted the records, but has not changed them.
  const prepared = prepare(store, planned, false);
  if (prepared === undefined) return;
  if (needsFragments(store, prepared)) return storeInFragments(store, prepared);
  store.commands.atomically(prepared.bytes, () => write(store, prepared, head));
  store.maintenance.afterChange(prepared.bytes);
}

/** The valid part of a rewrite. It holds until the next change to the store's records. */
interface PreparedRewrite extends Rewrite, RewriteCost {
  /** The first record of the key. */
  readonly first: RecordView;
  readonly location: number;
  /** The extents of a large string. */
  readonly extents: Extents | undefined;
}

function prepare(
  store: SegmentStore,
  { key, records: planned }: Rewrite,
  compares: boolean,
): PreparedRewrite | undefined {
  const { partition } = store;
  const { found } = partition;
  const location = partition.find(partition.keyTag(key), key, 0, key.length);
  if (location === 0 || !partition.isVerified(location)) return undefined;
  const first = new RecordView();
  partition.readAt(location, first);
  const numbered = isHead(first.kind) ? recordsUnder(partition, first) : undefined;
  const isString = numbered !== undefined && first.kind !== RECORD_COLLECTION_HEAD;
  const extents = isString && mayHavePages(partition.table.layout, first) ? Extents.of(partition, first) : undefined;
  if (isString && extents === undefined) return undefined;

  const records: RewrittenRecord[] = [];
  let [bytes, largestBytes, count, growthBytes, blockCount] = [0, 0, 0, 0, 0];
  for (const record of planned) {
    const { number, forms } = record;
    if (number === undefined) {
      if (!mayBeCompressed(first.kind, first.number)) continue;
      partition.readAt(location, found);
    } else {
      const at = numbered?.find(number) ?? 0;
      if (at === 0 || !partition.isVerified(at)) continue;
    }
    const isUndivided = number !== undefined && extents?.undividedSpan(number) !== undefined;
    const hasBlocks = isUndivided && areBlocks(store, forms);
    // Raft replicas have `followsUse` from cluster version 13 on, and primaries always.
    if (hasBlocks ? !store.limiter.formats.followsUse : forms.length > 1 !== isUndivided) continue;
    if (compares && unlessUndecodable(() => isEquivalent(partition.contents, found, forms)) !== true) continue;
    records.push(record);
    if (hasBlocks) blockCount += forms.length;
    growthBytes -= found.sizeBytes;
    for (const form of forms) {
      const { layout } = partition.table;
      const keyBytes = found.keyEnd - found.keyStart;
      const isLarge = found.kind === RECORD_VALUE && form.bytes.length > layout.fragmentAboveBytes;
      const size = isLarge
        ? Values.largeBytes(keyBytes, form.bytes.length, MIN_FRAGMENT_BYTES)
        : recordBytes(found.kind, keyBytes, form.bytes.length, found.expiresAtMs > 0);
      bytes += size;
      growthBytes += size;
      largestBytes = Math.max(largestBytes, Math.min(size, layout.largestBytes));
      count++;
    }
  }
  if (records.length === 0) return undefined;
  if (numbered !== undefined) {
    const headBytes =
      first.sizeBytes + HEAD_BYTES_PER_FRAGMENT * (records.length + blockCount + (extents?.length ?? 0));
    bytes += headBytes;
    largestBytes = Math.max(largestBytes, Math.min(headBytes, partition.table.layout.largestBytes));
    count++;
  }
  return { key, records, first, location, extents, bytes, largestBytes, growthBytes, recordCount: count };
}

/** Returns whether the new forms of a fragment that is longer than a page are blocks. Otherwise they are pages. */
function areBlocks({ partition }: Pick<SegmentStore, 'partition'>, [first]: readonly StoredForm[]): boolean {
  return first !== undefined && contentBytesOf(first) > pageBytesOf(partition.table.layout);
}

function isEquivalent(contents: RecordContents, record: RecordView, forms: readonly StoredForm[]): boolean {
  const parts = forms.map(({ bytes, isCompressed }) => contents.ofForm(bytes, isCompressed));
  return bytesEqual(parts.length === 1 ? parts[0]! : concatBytes(parts), contents.of(record));
}

/** A string that was compressed as a whole may be too long for one record without compression. */
function needsFragments({ partition }: SegmentStore, { first, records }: PreparedRewrite): boolean {
  return first.kind === RECORD_VALUE && records[0]!.forms[0]!.bytes.length > partition.table.layout.fragmentAboveBytes;
}

function storeInFragments(store: SegmentStore, { key, first, records }: PreparedRewrite): void {
  const { values } = store;
  const { keyEvents } = values;
  const { version, expiresAtMs, number } = first;
  const run = values.beginRun(key, store.partition.keyTag(key));
  // The space has been made, and an eviction now could remove the key.
  values.addToRun(run, records[0]!.forms[0]!.bytes, () => undefined);
  values.keyEvents = undefined;
  try {
    store.allocator.withReservation(() => store.setRun(run, version, store.clockMs, expiresAtMs, documentOf(number)));
  } finally {
    values.keyEvents = keyEvents;
  }
}

/** Returns the open segment that the records go to, or undefined if there is no space for them. */
function tryMakeSpace(store: SegmentStore, { bytes, largestBytes, growthBytes }: RewriteCost): Head | undefined {
  const { allocator, placement } = store;
  const { limit, layout } = store.partition.table;
  const hasFreeNumbers = limit + (2 * bytes) / PAGE_BYTES + layout.firstOfSize(largestBytes) < MAX_SEGMENTS;
  try {
    if (growthBytes > 0) store.admitGrowth(growthBytes);
    // Many pages fill segments to their end, whereas space for all of them in one segment would leave large gaps.
    if (bytes > layout.fragmentAboveBytes && hasFreeNumbers) allocator.reserve(bytes, largestBytes);
    else allocator.makeSpaceForAll(bytes, largestBytes);
    return 'write';
  } catch (error) {
    if (!(error instanceof DcacheError && isRejection(error.code))) throw error;
  }
  // A rewrite that frees memory may use the reserve for cleaning. Nothing else could shrink a store that is full of
  // records which writes have left uncompressed.
  if (growthBytes >= 0 || bytes > layout.largestBytes || !placement.canPlace('move', bytes)) return undefined;
  placement.place('move', bytes);
  return 'move';
}

function write(store: SegmentStore, prepared: PreparedRewrite, head: Head): void {
  const { partition, placement, values } = store;
  const { key, first, location } = prepared;
  const { kind, version, expiresAtMs, number, sizeBytes: oldSize } = first;
  const wasRead = partition.table.get(segmentOf(location)).isTouched(offsetOf(location));
  const { form, growthBytes } = writeNumbered(store, prepared, head);
  const size = recordBytes(kind, key.length, form.bytes.length, expiresAtMs > 0);
  const segment = placement.place(head, size);
  const to = partition.append(segment, kind, key, form.bytes, version, expiresAtMs, number, size, form.isCompressed);
  const tag = partition.keyTag(key);
  const superseded = new RecordRefs();
  superseded.add(tag, location, oldSize);
  values.putEquivalent(to, tag, superseded, expiresAtMs > 0 ? growthBytes + size - oldSize : 0);
  // The orders of earlier Raft logs have no credit, and keep their mark here.
  if (wasRead && !values.use.isTracked) store.touchTag(tag);
}

/** Writes the fragments or buckets, if any. Returns the new form of the first record, and the growth of the others. */
function writeNumbered(
  store: SegmentStore,
  prepared: PreparedRewrite,
  head: Head,
): { form: StoredForm; growthBytes: number } {
  const { key, first, records, extents } = prepared;
  if (!isHead(first.kind)) return { form: records[0]!.forms[0]!, growthBytes: 0 };
  const { value, growthBytes } =
    extents === undefined
      ? store.hashes.replaceForms(
          new StoredCollection(store.partition, key, first),
          new Map(records.map(({ number = 0, forms }) => [number, forms[0]!])),
          head,
        )
      : writePages(store, prepared, extents, head);
  return { form: { bytes: value, isCompressed: false }, growthBytes };
}

function writePages(
  { partition, placement, commands }: SegmentStore,
  { key, first, records }: PreparedRewrite,
  extents: Extents,
  head: Head,
): { value: Uint8Array; growthBytes: number } {
  const tag = partition.keyTag(key);
  const run = decodeHeadValue(first).version;
  const superseded = new RecordRefs();
  let growthBytes = 0;
  for (const { number: own = 0, forms } of records) {
    const firstAdded = extents.count;
    const span = extents.undividedSpan(own);
    if (span !== undefined && areBlocks({ partition }, forms)) extents.divide(span, forms.map(contentBytesOf));
    else if (span !== undefined) extents.split(span);
    const old = partition.findFragment(key, tag, run, own);
    superseded.add(partition.hash.fragmentTag(tag, run, own), old, partition.found.sizeBytes);
    growthBytes -= partition.found.sizeBytes;
    for (const [i, { bytes, isCompressed }] of forms.entries()) {
      const number = i === 0 ? own : firstAdded + i - 1;
      const size = recordBytes(RECORD_FRAGMENT, key.length, bytes.length, false);
      const segment = placement.place(head, size);
      const to = partition.append(segment, RECORD_FRAGMENT, key, bytes, run, 0, number, size, isCompressed);
      commands.put(to, partition.hash.fragmentTag(tag, run, number), superseded);
      superseded.clear();
      growthBytes += size;
    }
  }
  extents.onResized(growthBytes);
  return { value: extents.encode(run), growthBytes };
}
