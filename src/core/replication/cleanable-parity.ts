/**
 * Estimates how much of a group's parity its primaries can free by cleaning and compaction (docs/internals/storage.md).
 * A parity holder has every partition's segment table, so the estimate needs no messages. The module is pure.
 */
import { COMPACTED_GAP_SHARE, EVICTED_GAP_SHARE, toleratedDeadShare } from '../store/reclaim/reclaim.js';
import type { EvictionPolicy } from '../store/reclaim/eviction-policy.js';
import type { SegmentTable } from '../store/segments/segment-table.js';

/** Cleaning frees whole stripes, and needs one to move records to. */
const UNCERTAIN_STRIPES = 2;
/** The number of segments of the largest size that are visited. The table's totals stand for the others. */
const VISITED_LARGEST = 16;

/** Under `lru` the gaps of evicted stripes are left to writes, so cleaning leaves at least this many. */
const LRU_GAP_SHARE = 1 / 8;

/** Takes a bounded time for each table. The result errs on the low side. */
export function cleanableParityBytes(
  parityBytes: number,
  tables: readonly SegmentTable[],
  policy: EvictionPolicy,
  hasLargeWrites: boolean,
): number {
  // Only primaries know how much is evictable.
  const liveShare = 1 - toleratedDeadShare(policy, 1);
  const gapShare = COMPACTED_GAP_SHARE + (policy === 'lru' ? LRU_GAP_SHARE : COMPACTED_GAP_SHARE);
  let [longestBytes, longestSealedBytes, longestCleanedBytes] = [0, 0, 0];
  for (const table of tables) {
    let [sealedBytes, liveBytes, largestBytes] = [0, 0, 0];
    const { layout } = table;
    const rest = { count: table.count, liveBytes: table.liveBytes, writtenBytes: table.writtenBytes };
    const end = Math.min(table.limit, layout.firstOfSize(layout.largestBytes) + VISITED_LARGEST);
    for (let number = 1; number < end; number++) {
      const segment = table.maybe(number);
      if (segment === undefined) continue;
      rest.count--;
      rest.liveBytes -= segment.liveBytes;
      if (segment.state !== 'releasing') rest.writtenBytes -= segment.length;
      if (segment.state !== 'sealed' || segment.length === 0) continue;
      sealedBytes += segment.sizeBytes;
      // The gap at the end of a segment would recur.
      liveBytes += (segment.sizeBytes * segment.liveBytes) / segment.length;
      largestBytes = Math.max(largestBytes, segment.sizeBytes);
    }
    if (rest.writtenBytes > 0) {
      largestBytes = layout.largestBytes;
      sealedBytes += rest.count * largestBytes;
      liveBytes += (rest.count * largestBytes * rest.liveBytes) / rest.writtenBytes;
    }
    const cleanedBytes = Math.min(sealedBytes, liveBytes / liveShare);
    longestBytes = Math.max(longestBytes, cleanedBytes * (1 + gapShare) + UNCERTAIN_STRIPES * largestBytes);
    longestSealedBytes = Math.max(longestSealedBytes, sealedBytes);
    longestCleanedBytes = Math.max(longestCleanedBytes, cleanedBytes);
  }
  // Large values leave many more gaps, which no primary compacts. Writers would wait for that in vain.
  const keptGapBytes =
    policy === 'lru' && hasLargeWrites
      ? Math.min(parityBytes - longestSealedBytes, EVICTED_GAP_SHARE * longestSealedBytes)
      : 0;
  return Math.max(0, parityBytes - Math.max(longestBytes, longestCleanedBytes + keptGapBytes));
}
