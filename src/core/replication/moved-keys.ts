/**
 * I75: before a switch, a source logs a note with the counters of the keys that it is about to lose. Whichever primary
 * serves next subtracts them if the map shows that switch.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { type KeyTotals, readTotals, writeTotals } from '../store/migration/key-totals.js';
import type { Note } from './notes.js';

export function movedKeysNote(movedBelow: number, totals: KeyTotals): Note {
  return { bytes: writeTotals(new ByteWriter().varint(movedBelow), totals).finish(), reservedBytes: 0 };
}

/** Returns undefined if the note belongs to a fence that was lifted. */
export function movedKeysIn({ bytes }: Note, movedBelow: number): KeyTotals | undefined {
  const reader = new ByteReader(bytes);
  return reader.varint() === movedBelow ? readTotals(reader) : undefined;
}
