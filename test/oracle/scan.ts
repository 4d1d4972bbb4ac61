/**
 * Iterates over the keys of a store in tag order, one page per call. The cursor is the last tag that was completely
 * visited. A key keeps its tag across writes, moves and restarts, so a key that exists throughout the scan is returned
 * exactly once. All keys with the same tag are in one page.
 */
import { IndexCursor } from '../../src/core/store/index/hash-index.js';
import { RECORD_FRAGMENT, type RecordView } from '../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../src/core/store/segments/segment-store.js';

/** Every tag up to this one has been visited. It is valid only for stores with the same hash seed. */
export type ScanCursor = number;

const LOWEST_TAG = -(2 ** 31);
export const SCAN_START: ScanCursor = LOWEST_TAG - 1;
/** The highest tag: nothing is left. */
export const SCAN_END: ScanCursor = 2 ** 31 - 1;

/**
 * Calls `visit` for the keys with `prefix` that have not expired at `nowMs`. It examines `limit` entries, or all
 * entries of one tag if that has more. The record is borrowed for the call, which must not change the store. For a
 * large value it is the head record, so the value needs a lookup. Returns the cursor for the next page, or SCAN_END.
 */
export function scan(
  store: SegmentStore,
  prefix: Uint8Array,
  from: ScanCursor,
  limit: number,
  nowMs: number,
  visit: (record: RecordView) => void,
): ScanCursor {
  if (from >= SCAN_END) return SCAN_END;
  const partition = store.partition;
  const record = partition.found;
  const cursor = new IndexCursor();
  const time = Math.max(nowMs, store.clockMs);
  let scannedKeys = 0;
  let position = from;
  for (let more = partition.index.seek(cursor, from + 1); more; more = partition.index.advance(cursor)) {
    if (scannedKeys >= limit && cursor.tag !== position) return position;
    scannedKeys++;
    position = cursor.tag;
    partition.readAt(cursor.location, record);
    if (record.kind === RECORD_FRAGMENT) continue;
    if (record.expiresAtMs > 0 && record.expiresAtMs <= time) continue;
    if (hasPrefix(record, prefix)) visit(record);
  }
  return SCAN_END;
}

function hasPrefix(record: RecordView, prefix: Uint8Array): boolean {
  if (record.keyEnd - record.keyStart < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (record.bytes[record.keyStart + i] !== prefix[i]) return false;
  return true;
}
