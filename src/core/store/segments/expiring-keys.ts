/** Counts a partition's keys with a TTL from the tallies of its segments. */
import { DATABASES } from '../databases.js';
import { ExpiryTally } from './expiry-tally.js';
import type { SegmentStore } from './segment-store.js';

/** One call reads this many bytes of records, which takes about a millisecond. */
const BYTES_PER_CALL = 1024 * 1024;

/** Brings some tallies up to date. Returns false if there are more. */
export function advanceTallies({ partition, values }: SegmentStore): boolean {
  if (values.expiringBytes === 0) return true;
  let left = BYTES_PER_CALL;
  for (const segment of partition.table.all()) {
    const { expiryTally: known, length } = segment;
    const isValid = known?.holdsFor(partition) === true;
    if (!segment.isRaw || (isValid && known.end === length)) continue;
    if (left <= 0) return false;
    const tally = (segment.expiryTally = isValid ? known : new ExpiryTally(partition));
    left -= length - tally.end;
    tally.extend(segment);
  }
  return true;
}

/** Returns the counts by database. They are extrapolated to segments that are not local, or have no tally yet. */
export function countExpiring(store: SegmentStore): readonly number[] {
  const counts = new Array<number>(DATABASES).fill(0);
  if (store.values.expiringBytes === 0) return counts;
  advanceTallies(store);
  let [talliedBytes, allBytes] = [0, 0];
  for (const { expiryTally: tally, length, liveBytes } of store.partition.table.all()) {
    allBytes += liveBytes;
    if (tally?.holdsFor(store.partition) !== true || tally.end !== length) continue;
    talliedBytes += liveBytes;
    for (const [database, count] of tally.counts.entries()) counts[database] = (counts[database] ?? 0) + count;
  }
  return counts.map((count) => (count <= 0 ? 0 : Math.round((count * allBytes) / Math.max(1, talliedBytes))));
}
