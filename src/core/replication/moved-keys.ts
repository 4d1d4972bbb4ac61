/**
 * I75: before a switch, a source logs a note with the counters of the keys that it is about to lose. Whichever primary
 * serves next subtracts them if the map shows that switch.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { type KeyTotals, readTotals, subtractTotals, writeTotals } from '../store/migration/key-totals.js';
import type { SegmentStore } from '../store/segments/segment-store.js';
import { MOVED_KEYS_NOTE, type Note, type Notes } from './notes.js';

/** The part of Primary that this module uses. */
interface SourcePrimary {
  readonly store: SegmentStore;
  readonly notes: Notes;
  change(work: () => void): unknown;
  setNote(name: string, note: Note | undefined): void;
}

export function movedKeysNote(movedBelow: number, totals: KeyTotals): Note {
  return { bytes: writeTotals(new ByteWriter().varint(movedBelow), totals).finish(), reservedBytes: 0 };
}

/**
 * Forgets the keys that a switch has given to other partitions. A primary calls it before it serves anything.
 * @param knownBelow The store's `movedBelow`.
 */
export function forgetMovedKeys(primary: SourcePrimary, knownBelow: number, movedBelow: number): void {
  const note = primary.notes.all.get(MOVED_KEYS_NOTE);
  if (note === undefined && movedBelow === knownBelow) return;
  const { store } = primary;
  const moved = note && movedKeysIn(note, movedBelow);
  primary.change(() => {
    if (moved !== undefined) subtractTotals(store.values, moved);
    if (note !== undefined) primary.setNote(MOVED_KEYS_NOTE, undefined);
  });
  if (movedBelow === knownBelow) return;
  store.onSlotsMoved(movedBelow);
  // The uploads of the service before the switch have no owner.
  primary.change(() => store.dropHeadless());
}

/** Returns undefined if the note belongs to a fence that was lifted. */
function movedKeysIn({ bytes }: Note, movedBelow: number): KeyTotals | undefined {
  const reader = new ByteReader(bytes);
  return reader.varint() === movedBelow ? readTotals(reader) : undefined;
}
