/**
 * This module defines where records can be stored: segment numbers, segment sizes, and locations as one 32-bit integer.
 *
 * A location is `segment << 16 | offset / 4`, a signed 32-bit integer that is never 0, because segment numbers start at
 * 1. Small integers keep the index at 8 bytes per slot and never become heap numbers. This determines the capacity of
 * one store: 65,535 segments of at most 256 KiB, or 16 GiB.
 *
 * A segment's size is a fixed function of its number, and the lowest free number is used first, so a store that holds
 * little has small segments (docs/internals/storage.md).
 */
import { assert } from '../../../base/assert.js';

/** The alignment of records. */
export const UNIT_BYTES = 4;
/**
 * The minimum record size. A span of this many bytes therefore holds the start of at most one record, and there is one
 * live bit per span.
 */
export const SPAN_BYTES = 16;
/** The smallest amount of memory that a segment allocates. */
export const PAGE_BYTES = 4096;
export const MAX_SEGMENTS = 0xffff;
const MAX_SEGMENT_BYTES = UNIT_BYTES << 16;
/** The range of locations, which bounds the memory of one store. */
export const MAX_STORE_BYTES = (MAX_SEGMENTS + 1) * MAX_SEGMENT_BYTES;

/** The address of a record. It is opaque outside the store and never 0. */
export type Location = number;

export function locationAt(segment: number, offsetBytes: number): Location {
  return (segment << 16) | (offsetBytes >>> 2);
}

export function segmentOf(location: Location): number {
  return location >>> 16;
}

export function offsetOf(location: Location): number {
  return (location & 0xffff) << 2;
}

/** A step of `count` segments of `bytes` each. The last step is unbounded. */
interface SizeStep {
  readonly count: number;
  readonly bytes: number;
}

/** The segment sizes of one store, which are the same on every node that holds a copy of it. */
export class SegmentLayout {
  /** The size of the largest segment. */
  readonly largestBytes: number;
  /**
   * A value above this size is written as fragments, which fill segments to the end where a large record would leave a
   * gap.
   */
  readonly fragmentAboveBytes: number;
  /** The highest segment number. */
  readonly maxSegments: number;
  /** The total size of the segments of the largest size, which is nearly all that a store can address. */
  readonly addressBytes: number;
  private readonly firstNumbers: readonly number[];
  private readonly sizes: readonly number[];

  /**
   * @param steps The size steps. Sizes are ascending powers of two from 4 KiB to 256 KiB, and every step but the last
   *   has a count.
   * @param maxSegments Tests lower it to reach the end of the address space.
   */
  constructor(steps: readonly SizeStep[], maxSegments = MAX_SEGMENTS) {
    let number = 1;
    const firstNumbers: number[] = [];
    for (const step of steps) {
      assert((step.bytes & (step.bytes - 1)) === 0, 'a segment size is a power of two');
      assert(step.bytes >= PAGE_BYTES && step.bytes <= MAX_SEGMENT_BYTES, 'a segment size is in 4 KiB..256 KiB');
      firstNumbers.push(number);
      number += step.count;
    }
    this.firstNumbers = firstNumbers;
    this.sizes = steps.map((step) => step.bytes);
    this.largestBytes = this.sizes.at(-1) ?? PAGE_BYTES;
    assert(Math.max(...this.sizes) === this.largestBytes, 'segment sizes ascend');
    this.fragmentAboveBytes = this.largestBytes / 16;
    assert(maxSegments <= MAX_SEGMENTS, 'a segment number fits a location');
    this.maxSegments = maxSegments;
    this.addressBytes = (maxSegments + 1 - this.firstOfSize(this.largestBytes)) * this.largestBytes;
  }

  /** Returns the size of segment `number`, which is in 1..MAX_SEGMENTS. */
  sizeBytes(number: number): number {
    let step = this.sizes.length - 1;
    while (step > 0 && number < (this.firstNumbers[step] ?? 0)) step--;
    return this.sizes[step] ?? this.largestBytes;
  }

  /** Returns the lowest segment number with a size of at least `bytes`, which must not exceed `largestBytes`. */
  firstOfSize(bytes: number): number {
    assert(bytes <= this.largestBytes, 'a record fits the largest segment');
    const step = this.sizes.findIndex((size) => size >= bytes);
    return this.firstNumbers[step] ?? 1;
  }

  /** Returns the size of the segment that a store opens next when it already holds `heldBytes` in segments. */
  sizeAtBytes(heldBytes: number): number {
    let covered = 0;
    for (let step = 0; step < this.sizes.length - 1; step++) {
      const size = this.sizes[step] ?? this.largestBytes;
      covered += size * ((this.firstNumbers[step + 1] ?? 0) - (this.firstNumbers[step] ?? 0));
      if (heldBytes < covered) return size;
    }
    return this.largestBytes;
  }
}

/**
 * The standard layout (docs/internals/storage.md): 16 segments of 4 KiB, 16 of 16 KiB, 32 of 64 KiB, and then 256 KiB
 * each.
 */
export const STANDARD_LAYOUT = new SegmentLayout([
  { count: 16, bytes: 4 * 1024 },
  { count: 16, bytes: 16 * 1024 },
  { count: 32, bytes: 64 * 1024 },
  { count: MAX_SEGMENTS, bytes: MAX_SEGMENT_BYTES },
]);
