/** Returns the dictionaries that a store's values are compressed with, for the values whose bytes are held locally. */
import { dictionaryOf } from '../../src/compression/value-packer.js';
import { IndexCursor } from '../../src/store/index/hash-index.js';
import { offsetOf, segmentOf } from '../../src/store/segments/layout.js';
import type { PartitionStore } from '../../src/store/segments/partition-store.js';
import { RECORD_PACKED, RecordView } from '../../src/store/segments/record.js';

const LOWEST_TAG = -(2 ** 31);

export function packedWith({ index, table, checksBytes }: PartitionStore): ReadonlySet<number> {
  const numbers = new Set<number>();
  const view = new RecordView();
  const cursor = new IndexCursor();
  for (let more = index.seek(cursor, LOWEST_TAG); more; more = index.advance(cursor)) {
    const segment = table.maybe(segmentOf(cursor.location));
    if (segment === undefined || !segment.isRaw) continue;
    const offset = offsetOf(cursor.location);
    view.read(segment.bytes, offset);
    if (view.kind !== RECORD_PACKED) continue;
    // A flipped bit could make another number of it.
    if (checksBytes && segment.state === 'sealed' && !segment.isAsNoted(offset, view.sizeBytes)) continue;
    numbers.add(dictionaryOf(view.bytes, view.keyEnd));
  }
  return numbers;
}
