/** Counts a store's compressed records by dictionary, for those whose bytes are held locally. */
import { dictionaryOf } from '../../src/core/compression/value-compressor.js';
import { IndexCursor } from '../../src/core/store/index/hash-index.js';
import { offsetOf, segmentOf } from '../../src/core/store/segments/layout.js';
import type { PartitionStore } from '../../src/core/store/segments/partition-store.js';
import { RecordView } from '../../src/core/store/segments/record.js';

const LOWEST_TAG = -(2 ** 31);

export function countByDictionary({ index, table, verifiesBytes }: PartitionStore): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  const view = new RecordView();
  const cursor = new IndexCursor();
  for (let more = index.seek(cursor, LOWEST_TAG); more; more = index.advance(cursor)) {
    const segment = table.maybe(segmentOf(cursor.location));
    if (segment === undefined || !segment.isRaw) continue;
    const offset = offsetOf(cursor.location);
    view.read(segment.bytes, offset);
    if (!view.isCompressed) continue;
    // A flipped bit could change the number.
    if (verifiesBytes && segment.state === 'sealed' && !segment.matchesSums(offset, view.sizeBytes)) continue;
    const number = dictionaryOf(view.bytes, view.keyEnd);
    counts.set(number, (counts.get(number) ?? 0) + 1);
  }
  return counts;
}
