/** Counts a partition's keys with a TTL from the tallies of its segments. */
import type { Paced } from '../../../base/paced.js';
import { DATABASES } from '../../../protocol/databases.js';
import { ExpiryTally } from './expiry-tally.js';
import type { Segment } from './segment.js';
import type { SegmentStore } from './segment-store.js';

/** One step reads this many bytes of records, or the tallies of this many segments, in about a millisecond. */
const STEP_BYTES = 1024 * 1024;
export const STEP_SEGMENTS = 4_096;

/** The result of each store's last pass, with its `expiringBytes` at that time. */
const LAST_PASSES = new WeakMap<SegmentStore, { readonly counts: readonly number[]; readonly bytes: number }>();

/** Brings all tallies up to date. The store may change in the pauses. */
export function* tallyExpiring(store: SegmentStore): Paced<void> {
  const { partition, values } = store;
  const sum = new TallySum(store);
  let [segments, readBytes] = [0, 0];
  for (const segment of values.expiringBytes === 0 ? [] : partition.table.all()) {
    readBytes += updateTally(store, segment);
    sum.add(segment);
    if (++segments < STEP_SEGMENTS && readBytes < STEP_BYTES) continue;
    [segments, readBytes] = [0, 0];
    yield;
  }
  LAST_PASSES.set(store, { counts: sum.extrapolatedTo(sum.allBytes), bytes: values.expiringBytes });
}

/**
 * Returns the counts by database. They are extrapolated to segments that are not local, or have no tally yet. For a
 * partition with too many segments, they are those of the last pass, scaled by the change in expiring bytes since.
 */
export function countExpiring(store: SegmentStore): readonly number[] {
  const { table } = store.partition;
  const { expiringBytes } = store.values;
  const last = LAST_PASSES.get(store);
  if (table.count > STEP_SEGMENTS && last !== undefined && last.bytes > 0)
    return last.counts.map((count) => Math.round((count * expiringBytes) / last.bytes));
  const sum = new TallySum(store);
  let [segments, readBytes] = [0, 0];
  for (const segment of expiringBytes === 0 ? [] : table.all()) {
    if (++segments > STEP_SEGMENTS) return sum.extrapolatedTo(table.liveBytes);
    if (readBytes < STEP_BYTES) readBytes += updateTally(store, segment);
    sum.add(segment);
  }
  return sum.extrapolatedTo(sum.allBytes);
}

/** Returns the number of bytes that it has read. */
function updateTally({ partition }: SegmentStore, segment: Segment): number {
  if (!segment.isRaw) return 0;
  if (segment.expiryTally?.holdsFor(partition) !== true) segment.expiryTally = new ExpiryTally(partition);
  const bytes = segment.length - segment.expiryTally.end;
  segment.expiryTally.extend(segment);
  return bytes;
}

class TallySum {
  /** The live bytes of the added segments. */
  allBytes = 0;
  private talliedBytes = 0;
  private readonly counts = new Array<number>(DATABASES).fill(0);
  private readonly store: SegmentStore;

  constructor(store: SegmentStore) {
    this.store = store;
  }

  add({ expiryTally: tally, length, liveBytes }: Segment): void {
    this.allBytes += liveBytes;
    if (tally?.holdsFor(this.store.partition) !== true || tally.end !== length) return;
    this.talliedBytes += liveBytes;
    tally.counts.forEach((count, database) => (this.counts[database] = (this.counts[database] ?? 0) + count));
  }

  extrapolatedTo(liveBytes: number): readonly number[] {
    return this.counts.map((count) =>
      count <= 0 ? 0 : Math.round((count * liveBytes) / Math.max(1, this.talliedBytes)),
    );
  }
}
