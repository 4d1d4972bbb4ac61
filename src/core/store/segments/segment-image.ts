/** Captures segments for another replica and recreates them there, in snapshots of raft mode and transfers of ecc mode. */
import { assert } from '../../../base/assert.js';
import type { Protection } from '../reclaim/protection.js';
import { ExpiryOverrides } from './expiry-overrides.js';
import { PAGE_BYTES, type SegmentLayout, SPAN_BYTES } from './layout.js';
import { Segment, type SegmentClock } from './segment.js';
import type { SlabPool } from './slab-pool.js';

/** A segment's metadata, without its bytes. */
export interface SegmentMetadata {
  readonly number: number;
  readonly serial: number;
  readonly state: 'open' | 'sealed';
  readonly liveBytes: number;
  readonly stripe: number;
  readonly checksum: number;
  readonly soonestExpiryMs: number;
  readonly live: Uint8Array;
  readonly touched: Uint8Array;
  /** The encoded expiry overrides, if there are any. Raft mode has none. */
  readonly overrides?: Uint8Array | undefined;
}

/** A segment as it is sent to another replica. */
export interface SegmentImage extends SegmentMetadata {
  /** The bytes up to the segment's length. */
  readonly bytes: Uint8Array;
}

/**
 * Returns the segment's current image. Its bitmaps are copied, while `bytes`, which must be the bytes up to its length,
 * are included without a copy.
 */
export function imageOf(segment: Segment, bytes: Uint8Array): SegmentImage {
  assert(bytes.length === segment.length, 'a transferred segment is complete');
  return { ...metadataOf(segment), bytes };
}

/** Returns the segment's metadata, with copies of its bitmaps. Its bytes need not be local. */
export function metadataOf(segment: Segment): SegmentMetadata {
  const { state } = segment;
  assert(state !== 'releasing', 'a transferred segment is in use');
  // The bitmap is sized by the length, because the allocated size is not part of the state.
  const bitBytes = Math.ceil(segment.length / (SPAN_BYTES * 32)) * 4;
  return {
    number: segment.number,
    serial: segment.serial,
    state,
    liveBytes: segment.liveBytes,
    stripe: segment.stripe,
    checksum: segment.checksum,
    soonestExpiryMs: segment.soonestExpiryMs,
    live: segment.live.slice(0, bitBytes),
    touched: segment.touched.slice(0, bitBytes),
    overrides: segment.overrides?.encode(),
  };
}

/** Returns the segment's image with a copy of its bytes, which must be local. */
export function copyOfSegment(segment: Segment): SegmentImage {
  assert(segment.isRaw, 'a copied segment is local');
  return imageOf(segment, segment.bytes.slice(0, segment.length));
}

/** What a segment shares with the others of its table. */
interface SegmentSpace {
  readonly pool: SlabPool;
  readonly layout: SegmentLayout;
  readonly clock: SegmentClock;
  readonly clears: { readonly count: number };
  readonly protection: Protection;
}

/**
 * Returns a segment with this metadata, which is not yet in the table.
 * @param reserve Allocates memory for `length` bytes of any content, or only for their bitmaps.
 */
export function segmentFrom(
  table: SegmentSpace,
  metadata: SegmentMetadata,
  length: number,
  reserve: (segment: Segment) => void,
): Segment {
  const segment = new Segment(
    table.pool,
    metadata.number,
    metadata.serial,
    table.layout.sizeBytes(metadata.number),
    PAGE_BYTES,
    table.clock,
    table.clears,
    table.protection,
  );
  reserve(segment);
  segment.restoreBits(metadata.live, metadata.touched);
  segment.overrides = metadata.overrides && new ExpiryOverrides(metadata.overrides);
  segment.length = length;
  segment.liveBytes = metadata.liveBytes;
  segment.state = metadata.state;
  segment.stripe = metadata.stripe;
  segment.checksum = metadata.checksum;
  segment.soonestExpiryMs = metadata.soonestExpiryMs;
  return segment;
}
