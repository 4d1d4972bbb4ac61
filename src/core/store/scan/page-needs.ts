/**
 * Determines what a scan page needs at a primary that lacks some of its segments. Consecutive keys lie in unrelated
 * segments, so it lists single records: first the headers of the index entries, and then the values of the wanted keys.
 */
import { LIMITS } from '../../../base/limits.js';
import { databaseOf } from '../../../protocol/databases.js';
import { IndexCursor } from '../index/hash-index.js';
import type { RecordPart } from '../segments/decoded-record.js';
import type { Location } from '../segments/layout.js';
import { RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { decodePosition } from './scan-cursor.js';
import { isWanted, maxVisitsOf, neededForValue, type ScanRequest } from './scan-page.js';

/** A page decodes no further headers once it holds this many records. */
const MAX_HEADERS = 4_096;

export interface PageNeeds {
  readonly part: RecordPart;
  /** The records in the order of the page. */
  readonly locations: readonly Location[];
  /** How many of them belong to the first tag. Without the others, the page is merely shorter. */
  readonly required: number;
}

/**
 * Returns what to decode next. Its only side effect is to drop damaged segments.
 * @param heldCount The records decoded for this page so far. A page with few matches doubles them in each round.
 */
export function pageNeeds(store: SegmentStore, request: ScanRequest, heldCount: number): PageNeeds {
  const { partition, values } = store;
  const { table } = partition;
  const index = values.databaseTags.walk(partition.index, databaseOf(request.prefix));
  const maxVisits = maxVisitsOf(request);
  const cursor = new IndexCursor();
  const record = new RecordView();
  const needed: Record<RecordPart, Location[]> = { header: [], record: [] };
  const required: Record<RecordPart, number> = { header: 0, record: 0 };
  let [keys, bytes, visits] = [0, 0, 0];
  let more = index.seek(cursor, decodePosition(request.cursor).tag);
  for (const firstTag = cursor.tag; more; more = index.advance(cursor), visits++) {
    const isFirst = cursor.tag === firstTag;
    if (!isFirst && (table.droppedCount === 0 || keys >= request.limit || visits >= maxVisits)) break;
    if (!partition.readHeader(cursor.location, record)) {
      // Large values fill a page long before its limit.
      const expected = request.withValues ? Math.min(request.limit - keys, 16 + 4 * keys) : request.limit - keys;
      const readAhead = keys === 0 ? heldCount : Math.ceil(((request.limit - keys) * heldCount) / keys);
      const maxHeaders = Math.min(Math.max(expected, Math.min(heldCount, readAhead)), MAX_HEADERS - heldCount);
      if (!isFirst && needed.header.length >= maxHeaders) break;
      needed.header.push(cursor.location);
    } else if (isWanted(store, record, request.prefix)) {
      bytes += record.keyEnd - record.keyStart + (request.withValues ? values.valueBytes(record) : 0);
      if (!isFirst && keys > 0 && bytes > LIMITS.maxScanPageBytes) break;
      keys++;
      for (const location of neededForValue(store, request, cursor.location, record)) needed.record.push(location);
    }
    if (isFirst) [required.header, required.record] = [needed.header.length, needed.record.length];
  }
  const readsHeaders = required.header > 0 || (required.record === 0 && needed.header.length > 0);
  const part = readsHeaders ? 'header' : 'record';
  return { part, locations: needed[part], required: required[part] };
}
