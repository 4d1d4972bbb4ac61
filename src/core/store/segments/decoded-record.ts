/**
 * A verified copy of one record of a segment whose bytes are not local (docs/internals/recovery.md, I58). The store
 * reads it in place of the segment for as long as it is retained. Sealed segments never change, so it cannot be stale.
 */
import { hashWords } from './byte-hash.js';

/** A `header` ends a few bytes into the value. Only scans read one, through `PartitionStore.readHeader`. */
export type RecordPart = 'record' | 'header';

/** The estimated size of the objects that a decoded record needs. */
export const DECODED_OBJECT_BYTES = 384;

export class DecodedRecord {
  readonly bytes: Uint8Array;
  private readonly words: Int32Array;
  private readonly checksum: number;
  private readonly owner: Map<number, DecodedRecord>;
  private readonly name: number;
  private references = 0;

  /** Adds the record to `owner`, and takes ownership of `words`. */
  constructor(owner: Map<number, DecodedRecord>, name: number, words: Int32Array) {
    this.words = words;
    this.bytes = new Uint8Array(words.buffer, words.byteOffset, words.byteLength);
    this.checksum = hashWords(words, 0);
    this.owner = owner.set(name, this);
    this.name = name;
  }

  get heldBytes(): number {
    return this.bytes.length + DECODED_OBJECT_BYTES;
  }

  get isIntact(): boolean {
    return hashWords(this.words, 0) === this.checksum;
  }

  /** Returns true for the first reference. */
  retain(): boolean {
    return this.references++ === 0;
  }

  /** Returns true for the last reference, with which the record leaves the store. */
  release(): boolean {
    if (--this.references > 0) return false;
    this.remove();
    return true;
  }

  remove(): void {
    if (this.owner.get(this.name) === this) this.owner.delete(this.name);
  }
}

/** Offsets are multiples of 4, so the names of both parts are distinct. */
export function decodedName(offset: number, part: RecordPart): number {
  return part === 'record' ? offset : offset + 1;
}
