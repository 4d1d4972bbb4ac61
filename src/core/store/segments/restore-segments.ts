/** This module fills a store with the segments of another replica, of an image or of a snapshot. */
import { assert } from '../../../base/assert.js';
import type { HashIndex } from '../index/hash-index.js';
import { hashBytes } from './byte-hash.js';
import type { HeadlessFragment } from './fragments.js';
import { locationAt, offsetOf, segmentOf } from './layout.js';
import { RecordView } from './record.js';
import { countBits, type Segment } from './segment.js';
import type { SegmentMetadata, SegmentImage } from './segment-image.js';
import type { PartitionStore } from './partition-store.js';

/**
 * The initial state of a transfer. `opened` is the largest serial, and `headless` lists the fragments without a head.
 */
export interface TransferStart {
  readonly opened: number;
  readonly open: readonly SegmentImage[];
  readonly headless: readonly HeadlessFragment[];
}

const record = new RecordView();

/**
 * Starts to fill an empty store with another replica's segments. The open ones are restored immediately, and sealed
 * ones later by `restoreSegment`, in any order and interleaved with location commands. It copies everything, and
 * returns false in the same cases as `restoreSegment`.
 */
export function beginTransfer(store: PartitionStore, { opened, open, headless }: TransferStart): boolean {
  assert(store.table.opened === 0, 'a transfer fills an empty store');
  for (const image of open) if (!restoreSegment(store, image)) return false;
  restoreCounters(store, opened, headless);
  return true;
}

/**
 * Restores one segment of another replica: copies its bytes and indexes its live records. Returns false if the
 * checksum does not match, a record extends beyond the segment, or the live records do not add up to `liveBytes`. The
 * store must not be used after that.
 * @param isVerified Whether the caller has already verified the bytes.
 */
export function restoreSegment(store: PartitionStore, image: SegmentImage, isVerified = false): boolean {
  const segment = store.table.restore(image);
  if (image.state === 'sealed' && !isVerified) {
    if (hashBytes(segment.bytes, segment.length, 0) !== image.checksum) return false;
  }
  return indexLive(store, segment, image.bytes);
}

/**
 * Like `restoreSegment`, for a sealed segment whose bytes are erasure-coded elsewhere. Returns false if the given
 * records are not the live ones.
 * @param records The records as `liveRecords` returns them.
 * @param length The length of the segment in bytes.
 * @param index Takes their index entries, if the caller builds the index later.
 */
export function restoreFolded(
  store: PartitionStore,
  metadata: SegmentMetadata,
  length: number,
  records: Int32Array,
  lineSums?: Uint16Array,
  index: Pick<HashIndex, 'insert'> = store.index,
): boolean {
  const segment = store.table.restoreDropped(metadata, length);
  store.table.setLineSums(segment, lineSums);
  for (let i = 0; i < records.length; i += 2) {
    const location = records[i + 1] ?? 0;
    if (segmentOf(location) !== metadata.number || !segment.isLive(offsetOf(location))) return false;
    index.insert(records[i] ?? 0, location);
  }
  return records.length === 2 * countBits(segment.live);
}

/**
 * Like `restoreSegment`, for a sealed segment whose verified bytes came with it and are erasure-coded here. The bytes
 * are only read from the image and are not kept. Returns false in the same cases.
 */
export function restoreCoded(store: PartitionStore, image: SegmentImage): boolean {
  const segment = store.table.restoreDropped(image, image.bytes.length);
  store.table.computeLineSums(segment, image.bytes);
  return indexLive(store, segment, image.bytes);
}

/** Returns the tag and location of each live record of a local segment, as consecutive pairs in offset order. */
export function liveRecords(store: PartitionStore, number: number): Int32Array<ArrayBuffer> {
  const segment = store.table.get(number);
  assert(segment.isRaw, 'records are read from local segments');
  const found: number[] = [];
  for (let offset = 0; offset < segment.length; offset += record.sizeBytes) {
    record.read(segment.bytes, offset);
    if (segment.isLive(offset)) found.push(store.tagOf(record), locationAt(number, offset));
  }
  return Int32Array.from(found);
}

/** Finishes a restore. `opened` is the largest serial, and `headless` lists the fragments without a head. */
export function restoreCounters(store: PartitionStore, opened: number, headless: readonly HeadlessFragment[]): void {
  store.table.restoreOpened(opened);
  for (const fragment of headless) store.headless.add(fragment);
}

/** Indexes the live records in a segment's bytes. Returns false if they do not match the segment's metadata. */
function indexLive(store: PartitionStore, segment: Segment, bytes: Uint8Array): boolean {
  let liveBytes = 0;
  for (let offset = 0; offset < bytes.length; offset += record.sizeBytes) {
    record.read(bytes, offset);
    if (!record.endsWithin(bytes.length)) return false;
    if (!segment.isLive(offset)) continue;
    store.index.insert(store.tagOf(record), locationAt(segment.number, offset));
    liveBytes += record.sizeBytes;
  }
  return liveBytes === segment.liveBytes;
}
