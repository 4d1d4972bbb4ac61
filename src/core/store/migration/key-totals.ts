/** The counters of a store for the keys of some slots, which move from a source to its target (I75). */
import type { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { type OtherDbCounts, NO_OTHER_DB_KEYS, sumOfCounts } from '../../../protocol/databases.js';
import type { Values } from '../segments/values.js';

export interface KeyTotals {
  readonly keys: number;
  readonly expiringBytes: number;
  readonly otherDbKeys: OtherDbCounts;
}

export const NO_KEYS: KeyTotals = { keys: 0, expiringBytes: 0, otherDbKeys: NO_OTHER_DB_KEYS };

export function sumOfTotals(a: KeyTotals, b: KeyTotals): KeyTotals {
  const otherDbKeys = sumOfCounts(a.otherDbKeys, b.otherDbKeys);
  return { keys: a.keys + b.keys, expiringBytes: a.expiringBytes + b.expiringBytes, otherDbKeys };
}

/** A store's counters may be too low after a loss, so they are clamped. */
export function subtractTotals(values: Values, { keys, expiringBytes, otherDbKeys }: KeyTotals): void {
  const left = values.otherDbKeys.map((count, i) => Math.max(0, count - (otherDbKeys[i] ?? 0)));
  values.restore(
    Math.max(0, values.expiringBytes - expiringBytes),
    values.largeValues,
    Math.max(0, values.keyCount - keys),
    left.some((count) => count > 0) ? left : NO_OTHER_DB_KEYS,
  );
}

export function writeTotals(writer: ByteWriter, { keys, expiringBytes, otherDbKeys }: KeyTotals): ByteWriter {
  writer.varint(keys).varint(expiringBytes);
  for (const count of otherDbKeys) writer.varint(count);
  return writer;
}

/** Reads to the end of the reader. */
export function readTotals(reader: ByteReader): KeyTotals {
  const totals = { keys: reader.varint(), expiringBytes: reader.varint(), otherDbKeys: [] as number[] };
  while (reader.remaining > 0) totals.otherDbKeys.push(reader.varint());
  return totals;
}
