/**
 * This module decides which records go into which holes (docs/internals/holes.md). The largest hole comes first, and
 * gets the largest records that fit. It sees only offsets and sizes.
 */
import { SPAN_BYTES } from '../segments/layout.js';

/** A record, or a run of dead records. */
export interface Extent {
  readonly offset: number;
  readonly sizeBytes: number;
}

export interface Placed<Record> {
  readonly record: Record;
  /** The record's offset in the target. */
  readonly to: number;
  /** The part of the hole that remains behind the record. It is 0 or at least the size of a record. */
  readonly restBytes: number;
}

export class PlugPlanner<Record extends Extent> {
  /** The size of the records that have no hole yet. Read-only for other classes. */
  waitingBytes = 0;
  /** The sizes that waiting records have, in ascending order. */
  private readonly sizes: number[] = [];
  private readonly bySize = new Map<number, Record[]>();

  constructor(records: readonly Record[]) {
    for (const record of records) this.add(record);
  }

  /** The records that have no hole yet, in the order of their offsets. */
  get waiting(): readonly Record[] {
    return [...this.bySize.values()].flat().sort((a, b) => a.offset - b.offset);
  }

  /** Assigns records to the holes of one target, in the order of their new offsets. It assigns none if they total less than `minBytes`. */
  fill(holes: readonly Extent[], minBytes: number): readonly Placed<Record>[] {
    const before = this.waitingBytes;
    const placed: Placed<Record>[] = [];
    for (const hole of holes.toSorted((a, b) => b.sizeBytes - a.sizeBytes)) this.fillHole(hole, placed);
    if (before - this.waitingBytes >= minBytes) return placed.sort((a, b) => a.to - b.to);
    for (const { record } of placed) this.add(record);
    return [];
  }

  private fillHole({ offset, sizeBytes }: Extent, placed: Placed<Record>[]): void {
    let [to, restBytes] = [offset, sizeBytes];
    for (let record = this.take(restBytes); record !== undefined;) {
      restBytes -= record.sizeBytes;
      const next = this.take(restBytes);
      placed.push({ record, to, restBytes: next === undefined ? restBytes : 0 });
      to += record.sizeBytes;
      record = next;
    }
  }

  /** Removes the largest record that fills the space, or leaves enough of it for a dead record. */
  private take(spaceBytes: number): Record | undefined {
    const { sizes, bySize } = this;
    const at = this.countUpTo(bySize.has(spaceBytes) ? spaceBytes : spaceBytes - SPAN_BYTES) - 1;
    if (at < 0) return undefined;
    const size = sizes[at]!;
    const records = bySize.get(size)!;
    if (records.length === 1) {
      bySize.delete(size);
      sizes.splice(at, 1);
    }
    this.waitingBytes -= size;
    return records.pop();
  }

  private add(record: Record): void {
    const { sizeBytes } = record;
    this.waitingBytes += sizeBytes;
    const records = this.bySize.get(sizeBytes);
    if (records !== undefined) return void records.push(record);
    this.bySize.set(sizeBytes, [record]);
    this.sizes.splice(this.countUpTo(sizeBytes), 0, sizeBytes);
  }

  /** Returns how many of `sizes` are at most `maxBytes`. */
  private countUpTo(maxBytes: number): number {
    let [low, high] = [0, this.sizes.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.sizes[middle]! <= maxBytes) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
