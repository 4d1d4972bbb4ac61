/** This module finds free segment numbers. A number determines the size of its segment (layout.ts). */
import type { SegmentLayout } from './layout.js';
import type { Segment } from './segment.js';

export class SegmentNumbers {
  private readonly layout: SegmentLayout;
  private readonly segments: readonly (Segment | undefined)[];
  /** No number of the largest size is free below this one. */
  private usedBelow = 1;
  /** No number is in use above this one. */
  private freeAbove = 0;
  /** The number of segments of the largest size. */
  private largestCount = 0;

  /** @param segments The table's segments by number. The table reports each change to them. */
  constructor(layout: SegmentLayout, segments: readonly (Segment | undefined)[]) {
    this.layout = layout;
    this.segments = segments;
  }

  /** The total size of the segments of the largest size whose numbers are free. */
  get freeAddressBytes(): number {
    return this.layout.addressBytes - this.largestCount * this.layout.largestBytes;
  }

  /** The highest number in use, or 0. It passes each freed number once, and visits no segment. */
  get highest(): number {
    while (this.freeAbove > 0 && this.segments[this.freeAbove] === undefined) this.freeAbove--;
    return this.freeAbove;
  }

  /** Returns the lowest free number for a segment of at least `sizeBytes`, or 0 if all are in use. */
  lowestFree(sizeBytes: number): number {
    const { layout, segments } = this;
    const firstLargest = layout.firstOfSize(layout.largestBytes);
    let number = layout.firstOfSize(sizeBytes);
    while (number < firstLargest && segments[number] !== undefined) number++;
    if (number >= firstLargest) {
      const from = Math.max(number, this.usedBelow);
      const gap = segments.indexOf(undefined, from);
      number = this.usedBelow = gap < 0 ? Math.max(from, segments.length) : gap;
    }
    return number <= layout.maxSegments ? number : 0;
  }

  /** Returns the next free number after a free one, or that one itself if no other has the largest size. */
  nextFree(number: number): number {
    const { layout, segments } = this;
    if (layout.sizeBytes(number) < layout.largestBytes) return number;
    const gap = segments.indexOf(undefined, number + 1);
    const next = gap < 0 ? Math.max(number + 1, segments.length) : gap;
    return next <= layout.maxSegments ? next : number;
  }

  /** Returns how many numbers of the segment's size are free below its own, which should be one of the highest. */
  gapsBelow({ number, sizeBytes }: Segment): number {
    const first = this.layout.firstOfSize(sizeBytes);
    const countUsed = (from: number, end?: number): number => this.segments.slice(from, end).filter(Boolean).length;
    const used =
      sizeBytes === this.layout.largestBytes ? this.largestCount - countUsed(number) : countUsed(first, number);
    return number - first - used;
  }

  onUsed({ number, sizeBytes }: Segment): void {
    this.freeAbove = Math.max(this.freeAbove, number);
    if (sizeBytes === this.layout.largestBytes) this.largestCount++;
  }

  onFreed({ number, sizeBytes }: Segment): void {
    if (sizeBytes !== this.layout.largestBytes) return;
    this.largestCount--;
    this.usedBelow = Math.min(this.usedBelow, number);
  }

  onAllFreed(): void {
    this.usedBelow = 1;
    this.largestCount = 0;
  }
}
