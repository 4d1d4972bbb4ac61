import { SCAN_END } from '../../../protocol/requests.js';

/**
 * @param tag The tag of the field name, from KeyHash.
 * @param count The number of buckets, at least 1.
 */
export function bucketOf(tag: number, count: number): number {
  const half = highestBit(count);
  const bucket = tag & (2 * half - 1);
  return bucket < count ? bucket : bucket & (half - 1);
}

/** Returns the bucket that the last bucket, `bucket`, was split from and is merged into. */
export function parentOf(bucket: number): number {
  return bucket - highestBit(bucket);
}

/** Returns the existing buckets that are read when a table of `count` grows or shrinks by `change`. */
export function bucketsToResize(count: number, change: number): readonly number[] {
  const buckets: number[] = [];
  for (let added = count; added < count + change; added++) buckets.push(parentOf(added));
  for (let last = count - 1; last >= Math.max(1, count + change); last--) buckets.push(last, parentOf(last));
  return buckets.filter((bucket) => bucket < count);
}

/** Returns the scan position of a field. */
export function scanPositionOf(tag: number): number {
  let bits = tag;
  bits = ((bits >>> 1) & 0x55555555) | ((bits & 0x55555555) << 1);
  bits = ((bits >>> 2) & 0x33333333) | ((bits & 0x33333333) << 2);
  bits = ((bits >>> 4) & 0x0f0f0f0f) | ((bits & 0x0f0f0f0f) << 4);
  bits = ((bits >>> 8) & 0x00ff00ff) | ((bits & 0x00ff00ff) << 8);
  return ((bits >>> 16) | (bits << 16)) >>> 0;
}

export interface ScanRange {
  readonly bucket: number;
  readonly start: number;
  /** The scan position at which the next bucket starts, or SCAN_END. */
  readonly end: number;
}

/** Returns the bucket that contains the scan position `index`. */
export function scanRangeAt(index: number, count: number): ScanRange {
  const bucket = bucketOf(scanPositionOf(index | 0), count);
  const half = highestBit(count);
  const isSplit = bucket >= half || bucket < count - half;
  const width = SCAN_END / (isSplit ? 2 * half : half);
  const start = scanPositionOf(bucket);
  return { bucket, start, end: start + width };
}

function highestBit(value: number): number {
  return 1 << (31 - Math.clz32(value));
}
