/** Finds the largest values in passes over the first records of all keys. */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import { isKeyRecord, RecordView } from './record.js';
import type { Segment } from './segment.js';
import type { SegmentStore } from './segment-store.js';

export interface LargeValue {
  readonly key: Uint8Array;
  readonly valueBytes: number;
}

const MAX_VALUES = 32;

export class LargestValues {
  /** The keys of the candidates, in Latin-1. */
  private candidates = new Set<string>();
  /** A value of at most this size is no candidate. */
  private minBytes = -1;

  /** Examines all local segments, with a pause after each. The stores may change in the pauses. */
  *pass(stores: () => readonly SegmentStore[]): Paced<void> {
    this.largest(stores());
    for (const store of stores()) {
      for (const segment of store.partition.table.all()) {
        if (!stores().includes(store)) break;
        this.examine(store, segment);
        if (this.candidates.size > 2 * MAX_VALUES) this.largest(stores());
        yield;
      }
    }
  }

  /** Returns the largest values found, largest first. Each is looked up again, since it may have changed. */
  largest(stores: readonly SegmentStore[]): readonly LargeValue[] {
    const values = [...this.candidates].flatMap((name) => {
      const key = fromLatin1(name);
      const holder = stores.find((store) => store.lookUp(key, 0) === 'hit');
      return holder === undefined ? [] : { key, valueBytes: holder.entry.valueBytes };
    });
    const largest = values.sort((a, b) => b.valueBytes - a.valueBytes).slice(0, MAX_VALUES);
    this.candidates = new Set(largest.map(({ key }) => toLatin1(key)));
    this.minBytes = largest[MAX_VALUES - 1]?.valueBytes ?? -1;
    return largest;
  }

  private examine({ values, partition }: SegmentStore, segment: Segment): void {
    const record = new RecordView();
    const found: { offset: number; bytes: number }[] = [];
    for (let offset = 0; segment.isRaw && offset < segment.length; offset += record.sizeBytes) {
      record.read(segment.bytes, offset);
      // The damage is detected when the segment is read or scrubbed.
      if (!record.endsWithin(segment.length)) break;
      if (!segment.isLive(offset) || !isKeyRecord(record.kind) || partition.isFlushed(record)) continue;
      const bytes = values.valueBytes(record);
      if (bytes > this.minBytes) found.push({ offset, bytes });
    }
    for (const { offset } of found.sort((a, b) => b.bytes - a.bytes).slice(0, MAX_VALUES)) {
      record.read(segment.bytes, offset);
      this.candidates.add(toLatin1(record.key()));
    }
  }
}
