/**
 * This module samples random values from stores. Keys are ordered by their hashes, so the key next to a random tag is a
 * random key.
 */
import { MAX_COMPRESSIBLE_BYTES } from '../../compression/value-compressor.js';
import { IndexCursor } from '../index/hash-index.js';
import { RECORD_PACKED, RECORD_VALUE, RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';

/** The maximum number of failed draws, which hit large or non-local values. */
const MAX_MISSES = 1_000;
const MAX_VALUES = 10_000;

/**
 * Returns copies of random values until they total about `maxBytes`.
 * @param random Returns a number from 0 up to but excluding 1.
 */
export function sampleValues(
  stores: readonly SegmentStore[],
  maxBytes: number,
  random: () => number,
): readonly Uint8Array[] {
  const values: Uint8Array[] = [];
  let [bytes, misses] = [0, 0];
  while (bytes < maxBytes && values.length < MAX_VALUES && misses < MAX_MISSES) {
    const store = stores[Math.floor(random() * stores.length)];
    const value = store === undefined ? undefined : valueNear(store, Math.floor(random() * 2 ** 32) - 2 ** 31);
    if (value === undefined) misses++;
    else {
      bytes += value.length;
      values.push(value);
    }
  }
  return values;
}

function valueNear({ partition, entry }: SegmentStore, tag: number): Uint8Array | undefined {
  const cursor = new IndexCursor();
  if (!partition.index.seek(cursor, tag) || !partition.isReadable(cursor.location)) return undefined;
  partition.readAt(cursor.location, RECORD);
  if (RECORD.kind !== RECORD_VALUE && RECORD.kind !== RECORD_PACKED) return undefined;
  partition.readAt(cursor.location, partition.found);
  entry.tag = cursor.tag;
  entry.location = cursor.location;
  return entry.valueBytes > MAX_COMPRESSIBLE_BYTES ? undefined : entry.copyOfValue();
}

const RECORD = new RecordView();
