/** Estimates what compression saves in a store. The index is ordered by hashes, so its first records are a random sample. */
import { FIRST_TAG, IndexCursor } from '../index/hash-index.js';
import { isDeadKey, RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';

/** The result is exact if the store has at most `maxVisits` records, all of them local. */
export function estimateSavedBytes({ partition }: SegmentStore, maxVisits: number): number {
  const { index } = partition;
  const [cursor, record] = [new IndexCursor(), new RecordView()];
  let [visits, sampled, savedBytes] = [0, 0, 0];
  for (let more = index.seek(cursor, FIRST_TAG); more && visits++ < maxVisits; more = index.advance(cursor)) {
    if (!partition.tryReadAt(cursor.location, record) || !record.endsWithin(record.bytes.length)) continue;
    sampled++;
    if (!isDeadKey(partition, record)) savedBytes += Math.max(0, record.contentBytes - record.valueBytes);
  }
  return sampled === 0 ? 0 : Math.round((savedBytes * index.size) / sampled);
}
