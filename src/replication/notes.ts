/**
 * Notes are small named records that a partition replicates beside its store, such as the intents of transactions. Unlike
 * keys they are never evicted, flushed or folded into parity, so a new primary has all of them at once. An entry's header
 * lists the notes that it changes, and the header of an image or transfer lists all (entry-codec.ts).
 */
import { copyBytes } from '../base/bytes.js';

export interface Note {
  readonly bytes: Uint8Array;
  /** The memory that every member keeps free while the note exists. */
  readonly reservedBytes: number;
}

/** A note's name in Latin-1, and its new state, which is undefined if it is removed. */
export type NoteChange = readonly [name: string, note: Note | undefined];

/** An upper bound on the encoding of a change, beyond its name and bytes. */
const FRAMING_BYTES = 24;

export function changeBytes([name, note]: NoteChange): number {
  return FRAMING_BYTES + name.length + (note?.bytes.length ?? 0);
}

/** Returns the memory that a member needs for the note after this change. */
export function changeCost([, note]: NoteChange): number {
  return note === undefined ? 0 : note.bytes.length + note.reservedBytes;
}

export class Notes {
  /** Callers only read these three fields. */
  readonly all = new Map<string, Note>();
  sizeBytes = 0;
  costBytes = 0;

  constructor(changes: Iterable<NoteChange> = []) {
    for (const change of changes) this.apply(change);
  }

  /** Copies the note's bytes. */
  apply([name, note]: NoteChange): void {
    this.count(name, this.all.get(name), -1);
    this.count(name, note, 1);
    if (note === undefined) this.all.delete(name);
    else this.all.set(name, { bytes: copyBytes(note.bytes), reservedBytes: note.reservedBytes });
  }

  private count(name: string, note: Note | undefined, sign: 1 | -1): void {
    if (note === undefined) return;
    this.sizeBytes += sign * changeBytes([name, note]);
    this.costBytes += sign * changeCost([name, note]);
  }
}
