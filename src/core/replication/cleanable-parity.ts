/**
 * Estimates how much of a group's parity its primaries can free by cleaning and compaction (docs/internals/storage.md).
 * A parity holder has every partition's segment table, so the estimate needs no messages. The module is pure.
 */
import { COMPACTED_GAP_SHARE, toleratedDeadShare } from '../store/reclaim/reclaim.js';
import type { EvictionPolicy } from '../store/reclaim/eviction-policy.js';
import type { SegmentTable } from '../store/segments/segment-table.js';

/** Cleaning frees whole stripes, and needs one to move records to. */
const UNCERTAIN_STRIPES = 2;

/** Takes time in proportion to the number of segments. The result errs on the low side. */
export function cleanableParityBytes(
  parityBytes: number,
  tables: readonly SegmentTable[],
  policy: EvictionPolicy,
): number {
  const liveShare = 1 - toleratedDeadShare(policy);
  let longestBytes = 0;
  for (const table of tables) {
    let [sealedBytes, liveBytes, largestBytes] = [0, 0, 0];
    for (const segment of table.all()) {
      if (segment.state !== 'sealed' || segment.length === 0) continue;
      sealedBytes += segment.sizeBytes;
      // The gap at the end of a segment would recur.
      liveBytes += (segment.sizeBytes * segment.liveBytes) / segment.length;
      largestBytes = Math.max(largestBytes, segment.sizeBytes);
    }
    const cleanedBytes = Math.min(sealedBytes, liveBytes / liveShare);
    longestBytes = Math.max(
      longestBytes,
      cleanedBytes * (1 + 2 * COMPACTED_GAP_SHARE) + UNCERTAIN_STRIPES * largestBytes,
    );
  }
  return Math.max(0, parityBytes - longestBytes);
}
