/**
 * The empty segments whose parity shard a holder has dropped, until their primaries release them (I147). They are never
 * folded in again. An image lists them as owed.
 */
import { digestTerm } from '../../store/segments/byte-hash.js';
import type { Contribution, SegmentListing } from '../messages.js';

export class DiscardedSegments {
  /** The checksums by segment number, for each data position. */
  private readonly checksums: readonly Map<number, number>[];
  private readonly digests: Int32Array;

  constructor(k: number) {
    this.digests = new Int32Array(k);
    this.checksums = Array.from({ length: k }, () => new Map<number, number>());
  }

  get isEmpty(): boolean {
    return this.checksums.every(({ size }) => size === 0);
  }

  add(position: number, number: number, checksum: number): void {
    this.checksums[position]?.set(number, checksum);
    this.digests[position]! ^= digestTerm(number, checksum);
  }

  digestOf(position: number): number {
    return this.digests[position] ?? 0;
  }

  checksumOf(position: number, number: number): number | undefined {
    return this.checksums[position]?.get(number);
  }

  /** Returns whether exactly this segment was listed. */
  delete(position: number, number: number, checksum: number): boolean {
    if (this.checksumOf(position, number) !== checksum) return false;
    this.digests[position]! ^= digestTerm(number, checksum);
    return this.checksums[position]!.delete(number);
  }

  all(): (Contribution & SegmentListing)[] {
    return this.checksums.flatMap((each, position) =>
      Array.from(each, ([number, checksum]) => ({ position, number, checksum })),
    );
  }

  clear(): void {
    for (const each of this.checksums) each.clear();
    this.digests.fill(0);
  }
}
