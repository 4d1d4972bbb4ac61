/**
 * Goes through the values of a store, in the order of their tags, and has those packed anew that are packed with a dictionary which is to go, and those
 * that have been stored since before there was one. Versions and times of the values stay: nobody notices but the memory.
 *
 * Whatever is written meanwhile is packed with the open dictionary, and tags do not change when cleaning moves a record. So once it has come to the end
 * without finding any, nothing is left that needs an earlier dictionary.
 */
import { DcacheError } from '../../base/errors.js';
import { dictionaryOf, isWorthPacking, packedLength, type ValuePacker } from '../../compression/value-packer.js';
import { FIRST_TAG, IndexCursor } from '../index/hash-index.js';
import { isRejection } from '../kv-decisions.js';
import { RECORD_PACKED, RECORD_VALUE, RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';
import type { RepackedValue } from './store-options.js';

/** Records looked at in one go, unless said otherwise: a pause well below a millisecond. */
const LOOKS = 128;
/** Bytes of values packed in one go: a tenth of a millisecond, and as much again for what follows. Requests come first. */
const BYTES = 16 * 1024;

export class Repacking {
  private readonly packer: ValuePacker;
  private readonly looksAtOnce: number;
  /** With which dictionary everything is to be packed. */
  private number: number;
  /** Where to go on; undefined: there is nothing to do. */
  private nextTag: number | undefined;
  private isFirstPass = false;
  /** In this pass, something was packed with an earlier one. */
  private hasFoundEarlier = false;
  /** Something could not be read, its bytes being elsewhere. */
  private isIncomplete = false;
  private cleared: number;

  /** What is stored may be packed with any dictionary that there is now. */
  constructor(packer: ValuePacker, looksAtOnce = LOOKS) {
    this.packer = packer;
    this.looksAtOnce = looksAtOnce;
    this.number = this.cleared = packer.hasClosed ? 0 : packer.number;
  }

  /** No value of the store is packed with a dictionary of a lower number, nor ever will be. 0: that is not known. */
  get clearedBelow(): number {
    return this.cleared;
  }

  get isDue(): boolean {
    return this.packer.number > this.number || this.nextTag !== undefined;
  }

  /** The next few values. @param repack has the value of the key packed anew, now or soon */
  step(store: SegmentStore, repack: (key: Uint8Array) => void): void {
    if (this.packer.number > this.number) {
      this.number = this.packer.number;
      this.isFirstPass = true;
      this.begin();
    }
    if (this.nextTag === undefined) return;
    const { keys, end } = this.dueFrom(store, this.nextTag);
    for (const key of keys) repack(key);
    this.nextTag = end;
    if (end !== undefined) return;
    this.isFirstPass = false;
    if (this.hasFoundEarlier || this.isIncomplete) this.begin();
    else this.cleared = this.number;
  }

  private begin(): void {
    this.nextTag = FIRST_TAG;
    this.hasFoundEarlier = this.isIncomplete = false;
  }

  private dueFrom(
    { partition }: SegmentStore,
    fromTag: number,
  ): { readonly keys: readonly Uint8Array[]; readonly end: number | undefined } {
    const cursor = new IndexCursor();
    const record = new RecordView();
    const keys: Uint8Array[] = [];
    let [bytes, looks, lastTag] = [0, 0, fromTag];
    for (let more = partition.index.seek(cursor, fromTag); more; more = partition.index.advance(cursor)) {
      const { tag, location } = cursor;
      // All of one tag together, since the next step begins with a tag.
      if ((looks >= this.looksAtOnce || bytes >= BYTES) && tag !== lastTag) return { keys, end: tag };
      lastTag = tag;
      looks++;
      if (!partition.isReadable(location)) {
        this.isIncomplete = true;
        continue;
      }
      partition.readAt(location, record);
      if (!this.isDueFor(record)) continue;
      keys.push(record.key().slice());
      bytes += record.kind === RECORD_PACKED ? packedLength(record.bytes, record.keyEnd) : record.valueBytes;
    }
    return { keys, end: undefined };
  }

  private isDueFor(record: RecordView): boolean {
    if (record.kind === RECORD_VALUE) return this.isFirstPass && isWorthPacking(record.valueBytes);
    if (record.kind !== RECORD_PACKED || dictionaryOf(record.bytes, record.keyEnd) >= this.number) return false;
    this.hasFoundEarlier = true;
    return true;
  }
}

/**
 * The value of `key` as it would be stored now; undefined if it is stored so, or there is none, or it is large. Changes nothing.
 * @param pack undefined: the value is to stay as it is
 */
export function repacked(
  store: SegmentStore,
  key: Uint8Array,
  pack: (value: Uint8Array) => Uint8Array | undefined,
): RepackedValue | undefined {
  if (store.lookUp(key, store.clockMs) !== 'hit') return undefined;
  const { kind, version } = store.partition.found;
  if (kind !== RECORD_VALUE && kind !== RECORD_PACKED) return undefined;
  const value = store.entry.copyOfValue();
  const packed = pack(value);
  if (packed !== undefined) return { version, value: packed, isPacked: true };
  return kind === RECORD_PACKED ? { version, value, isPacked: false } : undefined;
}

/**
 * Stores the value of `key` in another form, if it still has that version; nobody notices but the memory. Where there is no room for that, it stays as it is.
 */
export function storeRepacked(store: SegmentStore, key: Uint8Array, { version, value, isPacked }: RepackedValue): void {
  if (store.lookUp(key, store.clockMs) !== 'hit' || store.entry.version !== version) return;
  try {
    store.set(key, value, version, store.clockMs, store.entry.expiresAtMs, undefined, isPacked);
  } catch (error) {
    if (!(error instanceof DcacheError && isRejection(error.code))) throw error;
  }
}
