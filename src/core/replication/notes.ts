/**
 * Notes are named records that a partition replicates beside its store, such as the intents of transactions. Unlike
 * keys they are never evicted, flushed or folded into parity, so a new primary has all of them at once. An entry's header
 * lists the notes that it changes, and the header of an image or transfer lists all (entry-codec.ts).
 */
import { copyBytes } from '../../base/bytes.js';
import { CompletionTable } from '../store/completions/completion-table.js';

export interface Note {
  readonly bytes: Uint8Array;
  /** The memory that every member keeps free while the note exists. */
  readonly reservedBytes: number;
}

/** A note's name in Latin-1, and its new state, which is undefined if it is removed. */
export type NoteChange = readonly [name: string, note: Note | undefined];

/** Marks the names of the notes of staged batches, which may be many and large. */
export const BATCH_NOTE_TAG = '/';

export function isBatchNote(name: string): boolean {
  return name.includes(BATCH_NOTE_TAG);
}

/**
 * A change of this name lists changes to the completion table, instead of setting a note. It has the tag of batches,
 * because it may be as large.
 */
export const COMPLETIONS_NOTE = BATCH_NOTE_TAG;

export function completionsChange(bytes: Uint8Array): readonly [string, Note] {
  return [COMPLETIONS_NOTE, { bytes, reservedBytes: 0 }];
}

/** The name of the note that moved-keys.ts defines. */
export const MOVED_KEYS_NOTE = 'moved';

/** Returns whether the note is an intent or a commit record. */
export function isTransactionNote(name: string): boolean {
  return !isBatchNote(name) && name !== MOVED_KEYS_NOTE;
}

/** An upper bound on the encoding of a change, beyond its name and bytes. */
const FRAMING_BYTES = 24;

export function changeBytes([name, note]: NoteChange): number {
  return FRAMING_BYTES + name.length + (note?.bytes.length ?? 0);
}

/** Returns the memory that a member needs for the note after this change. */
export function changeCost([name, note]: NoteChange): number {
  return note === undefined || name === COMPLETIONS_NOTE ? 0 : note.bytes.length + note.reservedBytes;
}

export class Notes {
  /** Callers only read these four fields. */
  readonly all = new Map<string, Note>();
  /** The encoded size of the notes of staged batches, and that of the others. */
  batchBytes = 0;
  sizeBytes = 0;
  costBytes = 0;
  /** It has only committed records, so a fork shares it. */
  readonly completions: CompletionTable;
  private newest: Notes | undefined;

  constructor(changes: Iterable<NoteChange> = [], completions = new CompletionTable()) {
    this.completions = completions;
    for (const change of changes) this.apply(change);
  }

  /** Returns the notes that a primary changes ahead of these. Both share the bytes of their pieces. */
  fork(): Notes {
    const newest = new Notes([], this.completions);
    for (const [name, note] of this.all) {
      newest.all.set(name, note);
      newest.count(name, note, 1);
    }
    this.newest = newest;
    return newest;
  }

  /** Ends the sharing with the result of `fork`. */
  dropFork(): void {
    this.newest = undefined;
  }

  /** Copies the note's bytes. */
  apply([name, note]: NoteChange): void {
    if (name === COMPLETIONS_NOTE && note !== undefined) return this.completions.apply(note.bytes);
    this.count(name, this.all.get(name), -1);
    this.count(name, note, 1);
    if (note === undefined) return void this.all.delete(name);
    // A piece never changes, unlike the head of its batch.
    const shared = isBatchNote(name) && !name.endsWith(BATCH_NOTE_TAG) ? this.newest?.all.get(name) : undefined;
    this.all.set(name, shared ?? { bytes: copyBytes(note.bytes), reservedBytes: note.reservedBytes });
  }

  private count(name: string, note: Note | undefined, sign: 1 | -1): void {
    if (note === undefined) return;
    this[isBatchNote(name) ? 'batchBytes' : 'sizeBytes'] += sign * changeBytes([name, note]);
    this.costBytes += sign * changeCost([name, note]);
  }
}
