/** Records the segments that the shards of one parity position owe (parity-shards.ts). */
import type { SegmentListing } from './messages.js';

/** A segment that belongs in the shard of its stripe but is not folded in. */
export interface MissingSegment extends SegmentListing {
  readonly position: number;
}

export class OwedSegments {
  /** The checksums, by stripe number and data position. No inner map is empty. */
  private readonly byStripe = new Map<number, Map<number, number>>();

  get isEmpty(): boolean {
    return this.byStripe.size === 0;
  }

  /** Returns the checksum of the segment that is owed there, if any. */
  checksumAt(position: number, number: number): number | undefined {
    return this.byStripe.get(number)?.get(position);
  }

  add(position: number, number: number, checksum: number): void {
    this.byStripe.set(number, (this.byStripe.get(number) ?? new Map<number, number>()).set(position, checksum));
  }

  delete(position: number, number: number): void {
    const checksums = this.byStripe.get(number);
    checksums?.delete(position);
    if (checksums?.size === 0) this.byStripe.delete(number);
  }

  deleteStripe(number: number): void {
    this.byStripe.delete(number);
  }

  clear(): void {
    this.byStripe.clear();
  }

  ofStripe(number: number): MissingSegment[] {
    return [...(this.byStripe.get(number) ?? [])].map(([position, checksum]) => ({ position, number, checksum }));
  }

  /** Returns all segments, ordered by number and position. */
  all(): MissingSegment[] {
    const found = [...this.byStripe.keys()].flatMap((number) => this.ofStripe(number));
    return found.sort((a, b) => a.number - b.number || a.position - b.position);
  }

  /** The iterator follows later changes. */
  stripes(): Iterable<number> {
    return this.byStripe.keys();
  }
}
