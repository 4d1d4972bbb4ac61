/**
 * Which bucket a field is in: linear hashing (Litwin, "Linear hashing: a new tool for file and table addressing", VLDB 1980). The number of buckets
 * alone tells it, and buckets are split or joined one at a time, so that no change is a large one.
 *
 * A scan goes through the fields in the order of their tags, the lowest bit first. There each bucket is a stretch, whatever their number, so a field
 * that is there all the time comes exactly once, though buckets are split meanwhile.
 */

/** Behind the last field. */
export const SCAN_END = 2 ** 32;

/** @param tag of the name, as KeyHash gives it. @param count of buckets, at least 1 */
export function bucketOf(tag: number, count: number): number {
  const half = highestBit(count);
  const bucket = tag & (2 * half - 1);
  return bucket < count ? bucket : bucket & (half - 1);
}

/** The bucket that `bucket`, the last one, was split from, and is joined with. */
export function parentOf(bucket: number): number {
  return bucket - highestBit(bucket);
}

/** Where a scan comes by a field. */
export function scanPositionOf(tag: number): number {
  let bits = tag;
  bits = ((bits >>> 1) & 0x55555555) | ((bits & 0x55555555) << 1);
  bits = ((bits >>> 2) & 0x33333333) | ((bits & 0x33333333) << 2);
  bits = ((bits >>> 4) & 0x0f0f0f0f) | ((bits & 0x0f0f0f0f) << 4);
  bits = ((bits >>> 8) & 0x00ff00ff) | ((bits & 0x00ff00ff) << 8);
  return ((bits >>> 16) | (bits << 16)) >>> 0;
}

export interface Stretch {
  readonly bucket: number;
  /** Where the next bucket begins, or SCAN_END. */
  readonly end: number;
}

/** The bucket that a scan is in at `place`. */
export function stretchAt(place: number, count: number): Stretch {
  const bucket = bucketOf(scanPositionOf(place | 0), count);
  const half = highestBit(count);
  const isSplit = bucket >= half || bucket < count - half;
  const width = SCAN_END / (isSplit ? 2 * half : half);
  return { bucket, end: scanPositionOf(bucket) + width };
}

function highestBit(value: number): number {
  return 1 << (31 - Math.clz32(value));
}
