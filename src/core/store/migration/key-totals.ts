/** The counters of a store for the keys of some slots, which move from a source to its target (I75). */
import type { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { type MarkedCounts, NONE_MARKED, sumOfCounts } from '../databases.js';
import type { Values } from '../segments/values.js';

export interface KeyTotals {
  readonly keys: number;
  readonly expiringBytes: number;
  readonly marked: MarkedCounts;
}

export const NO_KEYS: KeyTotals = { keys: 0, expiringBytes: 0, marked: NONE_MARKED };

export function sumOfTotals(a: KeyTotals, b: KeyTotals): KeyTotals {
  const marked = sumOfCounts(a.marked, b.marked);
  return { keys: a.keys + b.keys, expiringBytes: a.expiringBytes + b.expiringBytes, marked };
}

/** A store's counters may be too low after a loss, so they are clamped. */
export function subtractTotals(values: Values, { keys, expiringBytes, marked }: KeyTotals): void {
  const left = values.marked.map((count, i) => Math.max(0, count - (marked[i] ?? 0)));
  values.restore(
    Math.max(0, values.expiringBytes - expiringBytes),
    values.largeValues,
    Math.max(0, values.keyCount - keys),
    left.some((count) => count > 0) ? left : NONE_MARKED,
  );
}

export function writeTotals(writer: ByteWriter, { keys, expiringBytes, marked }: KeyTotals): ByteWriter {
  writer.varint(keys).varint(expiringBytes);
  for (const count of marked) writer.varint(count);
  return writer;
}

/** Reads to the end of the reader. */
export function readTotals(reader: ByteReader): KeyTotals {
  const totals = { keys: reader.varint(), expiringBytes: reader.varint(), marked: [] as number[] };
  while (reader.remaining > 0) totals.marked.push(reader.varint());
  return totals;
}
