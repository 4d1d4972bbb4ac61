/**
 * This module holds the segments that a node has cut for a backup, until they are sent (docs/internals/backup.md).
 *
 * Records never change in place, so a cut copies only the open segments, the live bitmaps and the expiry overrides. A sealed segment stays in
 * its store, and is copied if the store drops it early. Pinning it instead would count towards the memory limit.
 *
 *   batch := (partition number live-bytes(varints) checksum(4 bytes) length bitmap length padding records)*
 */
import { assert } from '../../../base/assert.js';
import { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { hashBytes, hashUnaligned } from '../segments/byte-hash.js';
import { UNIT_BYTES } from '../segments/layout.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Segment } from '../segments/segment.js';
import { applyOverrides, overriddenLength } from './overridden-segments.js';

/** The share of the cut bytes that may be held as copies of dropped segments. */
const COPIED_SHARE = 0.05;

export interface CutSegment {
  readonly partition: number;
  readonly number: number;
  readonly liveBytes: number;
  readonly checksum: number;
  readonly live: Uint8Array;
  readonly bytes: Uint8Array;
}

/** A segment as it is stored, whose overrides have yet to be written into its records. */
type StoredSegment = CutSegment & { readonly overrides: Uint8Array | undefined };
type Uncopied = Omit<StoredSegment, 'bytes'> & { readonly store: PartitionStore };

export class CutSegments {
  private readonly inStores = new Map<Segment, Uncopied>();
  /**
   * The keys of `inStores` in the order of sending are `upcoming`, and then those of `unseen`. A new iterator for each
   * segment would pass all deleted entries again, which takes quadratic time.
   */
  private upcoming: Segment[] = [];
  private unseen: Iterator<Segment, undefined> | undefined;
  private readonly copies: StoredSegment[] = [];
  /** By how much the copies may still grow. */
  private spareBytes: number = LIMITS.captureCopyBytes;
  private readonly onOverflow: () => void;

  /** @param onOverflow Called, within a change of a store, when the copies exceed their budget. All is released by then. */
  constructor(onOverflow: () => void) {
    this.onOverflow = onOverflow;
  }

  /** Cuts a store between two changes, and returns the size of its segments. */
  add(partition: number, store: PartitionStore): number {
    assert(this.unseen === undefined, 'all stores are cut before a segment is sent');
    let sizeBytes = 0;
    for (const segment of store.table.all()) {
      const { number, liveBytes, checksum, length } = segment;
      if (liveBytes === 0) continue;
      const live = segment.live.slice();
      const overrides = segment.overrides?.encode();
      sizeBytes += overriddenLength(length, overrides);
      if (segment.state === 'open') {
        const bytes = segment.bytes.slice(0, length);
        this.copies.push({
          partition,
          number,
          liveBytes,
          live,
          overrides,
          bytes,
          checksum: hashBytes(bytes, length, 0),
        });
      } else {
        this.inStores.set(segment, { partition, number, liveBytes, live, overrides, checksum, store });
        segment.beforeDrop = this.copy;
      }
    }
    this.spareBytes += sizeBytes * COPIED_SHARE;
    return sizeBytes;
  }

  /**
   * Moves segments into `batch` until it has `bytes` or the next one is not local. Copies go first.
   * @throws DcacheError CHECKSUM_MISMATCH, after which the store repairs the segment.
   */
  moveTo(batch: ByteWriter, bytes: number): void {
    while (batch.length < bytes) {
      const next = this.takeNext();
      if (next === undefined) return;
      encodeSegment(batch, next);
    }
  }

  private takeNext(): CutSegment | undefined {
    const copy = this.copies.pop();
    if (copy !== undefined) {
      this.spareBytes += copy.bytes.length;
      return withOverrides(copy);
    }
    const [segment] = this.peek(1);
    const cut = segment && this.inStores.get(segment);
    if (cut === undefined || segment?.isRaw !== true) return undefined;
    this.remove(segment);
    return withBytes(segment, cut);
  }

  /** Returns the next `count` segments in stores. No store may be added afterwards. */
  private peek(count: number): readonly Segment[] {
    this.unseen ??= this.inStores.keys();
    this.upcoming = this.upcoming.filter((segment) => this.inStores.has(segment));
    while (this.upcoming.length < count) {
      const { value } = this.unseen.next();
      if (value === undefined) break;
      this.upcoming.push(value);
    }
    return this.upcoming.slice(0, count);
  }

  /** Returns those of the next `count` segments that must be rebuilt before they can be sent. */
  missing(count: number): readonly Pick<CutSegment, 'partition' | 'number'>[] {
    return this.peek(count).flatMap((segment) => (segment.isRaw ? [] : (this.inStores.get(segment) ?? [])));
  }

  release(): void {
    for (const segment of this.inStores.keys()) this.remove(segment);
    this.copies.length = this.upcoming.length = 0;
  }

  private readonly copy = (segment: Segment): void => {
    const cut = this.inStores.get(segment);
    if (cut === undefined) return;
    this.remove(segment);
    this.copies.push({ ...cut, bytes: segment.bytes.slice(0, segment.length) });
    this.spareBytes -= segment.length;
    if (this.spareBytes >= 0) return;
    this.release();
    this.onOverflow();
  };

  private remove(segment: Segment): void {
    segment.beforeDrop = undefined;
    this.inStores.delete(segment);
  }
}

function withBytes(segment: Segment, cut: Uncopied): CutSegment {
  if (!segment.isRaw || (segment.state === 'sealed' && !cut.store.isIntact(segment))) throw damagedSegment(cut);
  return withOverrides({ ...cut, bytes: segment.bytes.subarray(0, segment.length) });
}

function withOverrides(segment: StoredSegment): CutSegment {
  const { bytes, checksum, overrides } = segment;
  if (overrides === undefined) return segment;
  // The new checksum must not vouch for a damaged copy.
  if (hashBytes(bytes, bytes.length, 0) !== checksum) throw damagedSegment(segment);
  return { ...segment, ...applyOverrides(segment, overrides) };
}

function encodeSegment(batch: ByteWriter, { partition, number, liveBytes, checksum, live, bytes }: CutSegment): void {
  batch.varint(partition).varint(number).varint(liveBytes).int32(checksum).lengthAndBytes(live);
  batch.varint(bytes.length).align(UNIT_BYTES).raw(bytes);
}

/**
 * Returns the verified segments of a batch, as views of it.
 * @throws DcacheError CHECKSUM_MISMATCH
 */
export function decodeSegments(batch: Uint8Array): readonly CutSegment[] {
  const segments: CutSegment[] = [];
  for (const reader = new ByteReader(batch); reader.remaining > 0;) {
    const [partition, number, liveBytes] = [reader.varint(), reader.varint(), reader.varint()];
    const [checksum, live, length] = [reader.int32(), reader.lengthAndBytes(), reader.varint()];
    reader.align(UNIT_BYTES);
    const segment = { partition, number, liveBytes, checksum, live, bytes: reader.raw(length) };
    if (length % UNIT_BYTES !== 0 || hashUnaligned(segment.bytes) !== checksum) throw damagedSegment(segment);
    segments.push(segment);
  }
  return segments;
}

export function damagedSegment({ partition, number }: Pick<CutSegment, 'partition' | 'number'>): DcacheError {
  return new DcacheError('CHECKSUM_MISMATCH', `segment ${number} of partition ${partition} is corrupt`);
}
