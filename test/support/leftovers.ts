/** Checks I26: once no work is due, every bucket of a store belongs to exactly one key. */
import { findHead } from '../../src/core/store/collections/bucket-records.js';
import { decodeHashHead } from '../../src/core/store/collections/hash-head.js';
import {
  RECORD_BUCKET,
  RECORD_COLLECTION_HEAD,
  RECORD_LAZY_FREE,
  RecordView,
} from '../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../src/core/store/segments/segment-store.js';

/** What is left of collections that have ended, or lacks of those that have not; undefined: nothing. All segments are here, and none was ever lost. */
export function findLeaks({ partition, limiter }: SegmentStore): string | undefined {
  const view = new RecordView();
  let unclaimedBytes = 0;
  for (const segment of partition.table.all()) {
    for (let offset = 0; offset < segment.length && segment.liveBytes > 0; offset += view.sizeBytes) {
      view.read(segment.bytes, offset);
      if (!segment.isLive(offset)) continue;
      if (view.kind === RECORD_LAZY_FREE) return 'remains of a collection are not cleared';
      if (view.kind === RECORD_COLLECTION_HEAD) unclaimedBytes -= decodeHashHead(view).storedBytes;
      if (view.kind !== RECORD_BUCKET) continue;
      if (findHead(partition, view) !== 0) unclaimedBytes += view.sizeBytes;
      // If eviction has removed the record that counts the fragments, it evicts them later.
      else if (view.number >= 0 || limiter.policy !== 'lru') return 'a bucket belongs to no key';
    }
  }
  return unclaimedBytes === 0 ? undefined : 'buckets take other bytes than their heads say';
}
