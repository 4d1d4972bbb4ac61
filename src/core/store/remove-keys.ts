/**
 * This module deletes a store's values a few at a time in tag order, so that a flush is logged as many small entries.
 * Keys written meanwhile ahead of its position are deleted too, and those behind it stay; both were written while the
 * flush was in progress.
 */
import { THRESHOLDS } from '../../base/thresholds.js';
import { ALL_DATABASES, databaseOf } from '../../protocol/databases.js';
import type { IndexWalk } from './index/database-tags.js';
import { IndexCursor } from './index/hash-index.js';
import { neededFor } from './records-needed.js';
import { type Location, offsetOf, segmentOf } from './segments/layout.js';
import { isKeyRecord, RECORD_COLLECTION_HEAD, RecordView } from './segments/record.js';
import type { SegmentStore } from './segments/segment-store.js';

export interface RemovedKeys {
  readonly removed: number;
  /** The tag at which to continue, or undefined if no key is left. */
  readonly nextTag: number | undefined;
  /** The non-local records (ecc mode) that come next. The first `required` are needed to continue. */
  readonly missing: readonly Location[];
  readonly required: number;
}

/** The index entries examined per key that may be removed, since other databases' keys may lie in between. */
const VISITS_PER_KEY = 16;

/**
 * Removes up to `limit` keys with tags from `fromTag` on, from one database or from all.
 * @param walk The entries to examine. It decides where a step ends, so all Raft replicas must use the same.
 */
export function removeKeys(
  store: SegmentStore,
  fromTag: number,
  limit: number,
  database = ALL_DATABASES,
  walk: IndexWalk = store.partition.index,
): RemovedKeys {
  const { partition, values } = store;
  const record = new RecordView();
  const { keys, end, missing } = keysFrom(store, walk, fromTag, limit, database, record);
  let removed = 0;
  for (const { tag, location } of keys) {
    // The lookup of a later key has found the segment damaged.
    if (!partition.tryReadAt(location, record)) return { removed, nextTag: tag, missing: [location], required: 1 };
    if (record.kind !== RECORD_COLLECTION_HEAD && !values.isWhole(record)) {
      const fragments = [...neededFor(partition, record.key().slice(), true)];
      return { removed, nextTag: tag, missing: fragments, required: fragments.length };
    }
    values.remove(tag, location, record, 'delete');
    removed++;
  }
  return { removed, nextTag: end, missing, required: Math.min(1, missing.length) };
}

interface FoundKeys {
  readonly keys: readonly { readonly tag: number; readonly location: number }[];
  /** The tag of the first entry that was not examined. */
  readonly end: number | undefined;
  readonly missing: readonly Location[];
}

function keysFrom(
  store: SegmentStore,
  walk: IndexWalk,
  fromTag: number,
  limit: number,
  database: number,
  record: RecordView,
): FoundKeys {
  const { partition } = store;
  const cursor = new IndexCursor();
  const keys: { tag: number; location: number }[] = [];
  let visits = 0;
  let last = fromTag;
  for (let more = walk.seek(cursor, fromTag); more; more = walk.advance(cursor)) {
    const { tag, location } = cursor;
    // A step must not end between two keys with one tag, or the next step would repeat the first and never advance.
    if (visits++ >= limit * VISITS_PER_KEY && tag !== last) return { keys, end: tag, missing: [] };
    last = tag;
    if (!partition.isReadable(location)) return { keys, end: tag, missing: unreadableFrom(store, walk, cursor, limit) };
    partition.readAt(location, record);
    if (!isKeyRecord(record.kind) || partition.isFlushed(record)) continue;
    if (database !== ALL_DATABASES && databaseOf(record.key()) !== database) continue;
    if (keys.length >= limit) return { keys, end: tag, missing: [] };
    keys.push({ tag, location });
  }
  return { keys, end: undefined, missing: [] };
}

/** Returns the unreadable records among the next `limit` index entries, up to a threshold of bytes. */
function unreadableFrom({ partition }: SegmentStore, walk: IndexWalk, cursor: IndexCursor, limit: number): Location[] {
  const missing: Location[] = [];
  let [visits, bytes] = [0, 0];
  do {
    const { location } = cursor;
    if (partition.isVerified(location)) continue;
    missing.push(location);
    bytes += partition.table
      .get(segmentOf(location))
      .boundOfRecord(offsetOf(location), THRESHOLDS.removalReadAheadBytes);
  } while (++visits < limit && bytes < THRESHOLDS.removalReadAheadBytes && walk.advance(cursor));
  return missing;
}
