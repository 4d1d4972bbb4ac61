/**
 * This module finds the values that use the most memory without examining all of them. Each sampling pass scans a few
 * random segments, so the more memory a value uses, the sooner it is found. Earlier results are looked up again,
 * because they may have been deleted or changed.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { isNumbered, RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';
import type { Segment } from './segment.js';

export interface LargeValue {
  readonly key: Uint8Array;
  readonly valueBytes: number;
}

/** The number of segments scanned per pass, which takes about a millisecond. */
const SEGMENTS_A_LOOK = 8;
/** The number of values kept from one pass to the next. */
const MOST_VALUES = 32;
/** The maximum number of a segment's keys whose bytes are tallied at a time. */
const MOST_COUNTED = 8 * MOST_VALUES;

export class LargestValues {
  /** The sizes of the values found, by key in Latin-1. */
  private found = new Map<string, number>();

  /**
   * Runs one pass and returns the largest known values, largest first.
   * @param random Returns a number from 0 up to but excluding 1.
   */
  look(stores: readonly SegmentStore[], random: () => number): readonly LargeValue[] {
    const candidates = new Set(this.found.keys());
    const largestFirst = (a: LargeValue, b: LargeValue): number => b.valueBytes - a.valueBytes;
    const segments = stores.flatMap(({ partition }) => [...partition.table.all()].filter(isReadable));
    for (let i = 0; i < SEGMENTS_A_LOOK; i++) {
      const segment = segments[Math.floor(random() * segments.length)];
      if (segment !== undefined) for (const key of largestIn(segment)) candidates.add(key);
    }
    const values = [...candidates].flatMap((name) => {
      const key = fromLatin1(name);
      const holder = stores.find((store) => store.lookUp(key, 0) === 'hit');
      return holder === undefined ? [] : { key, valueBytes: holder.entry.valueBytes };
    });
    const largest = values.sort(largestFirst).slice(0, MOST_VALUES);
    this.found = new Map(largest.map(({ key, valueBytes }) => [toLatin1(key), valueBytes]));
    return largest;
  }
}

function isReadable(segment: Segment): boolean {
  return segment.isRaw && segment.length > 0;
}

/**
 * Returns the keys with the most bytes in the segment. The fragments of one value, and the buckets of one hash, are
 * added up.
 */
function largestIn(segment: Segment): readonly string[] {
  const record = new RecordView();
  let bytesOf = new Map<string, number>();
  let least = 0;
  for (let offset = 0; offset < segment.length; offset += record.sizeBytes) {
    record.read(segment.bytes, offset);
    // A bit that has flipped leads astray; who reads the value finds out.
    if (!record.endsWithin(segment.length)) break;
    if (!segment.isLive(offset) || (!isNumbered(record.kind) && record.sizeBytes <= least)) continue;
    const name = toLatin1(record.key());
    bytesOf.set(name, (bytesOf.get(name) ?? 0) + record.sizeBytes);
    if (bytesOf.size < MOST_COUNTED) continue;
    const largest = [...bytesOf].sort(([, a], [, b]) => b - a).slice(0, MOST_VALUES);
    bytesOf = new Map(largest);
    least = largest.at(-1)?.[1] ?? 0;
  }
  return [...bytesOf]
    .sort(([, a], [, b]) => b - a)
    .slice(0, MOST_VALUES)
    .map(([name]) => name);
}
