/**
 * This module traverses a store's values in tag order, and recompresses those that use a dictionary which is to be
 * dropped, and those that were stored before there was a dictionary. Versions and expiry times are preserved, so only
 * memory usage changes.
 *
 * Values written meanwhile are compressed with the open dictionary, and tags do not change when cleaning moves a
 * record. Once a pass reaches the end without finding any such value, nothing needs an earlier dictionary any more.
 */
import { DcacheError } from '../../../base/errors.js';
import {
  dictionaryOf,
  isWorthCompressing,
  compressedLength,
  type ValueCompressor,
} from '../../compression/value-compressor.js';
import { FIRST_TAG, IndexCursor } from '../index/hash-index.js';
import { isRejection } from '../kv-decisions.js';
import { RECORD_PACKED, RECORD_VALUE, RecordView } from './record.js';
import type { SegmentStore } from './segment-store.js';
import type { RecompressedValue } from './store-options.js';

/** The default number of records examined per step, which amounts to a pause well below a millisecond. */
const MAX_VISITS = 128;
/**
 * The bytes of values compressed per step. That takes a tenth of a millisecond, and the follow-up work as long again.
 * Requests have priority.
 */
const BYTES = 16 * 1024;

export class Recompression {
  private readonly packer: ValueCompressor;
  private readonly visitsPerStep: number;
  /** The number of the dictionary that all values are to be compressed with. */
  private number: number;
  /** The tag at which to continue, or undefined if there is nothing to do. */
  private nextTag: number | undefined;
  private isFirstPass = false;
  /** Whether this pass has found a value compressed with an earlier dictionary. */
  private hasFoundEarlier = false;
  /** Whether a value could not be read because its bytes were not available locally. */
  private isIncomplete = false;
  private cleared: number;

  /** Assumes that stored values may be compressed with any dictionary that currently exists. */
  constructor(packer: ValueCompressor, visitsPerStep = MAX_VISITS) {
    this.packer = packer;
    this.visitsPerStep = visitsPerStep;
    this.number = this.cleared = packer.hasClosed ? 0 : packer.number;
  }

  /** No value in the store is or will be compressed with a lower-numbered dictionary. 0 means unknown. */
  get clearedBelow(): number {
    return this.cleared;
  }

  get isDue(): boolean {
    return this.packer.number > this.number || this.nextTag !== undefined;
  }

  /**
   * Processes the next few values.
   * @param recompress Recompresses the key's value, now or soon.
   */
  step(store: SegmentStore, recompress: (key: Uint8Array) => void): void {
    if (this.packer.number > this.number) {
      this.number = this.packer.number;
      this.isFirstPass = true;
      this.begin();
    }
    if (this.nextTag === undefined) return;
    const { keys, end } = this.dueFrom(store, this.nextTag);
    for (const key of keys) recompress(key);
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
    let [bytes, visits, lastTag] = [0, 0, fromTag];
    for (let more = partition.index.seek(cursor, fromTag); more; more = partition.index.advance(cursor)) {
      const { tag, location } = cursor;
      // Keys with one tag stay in one step, because the next step begins at a tag.
      if ((visits >= this.visitsPerStep || bytes >= BYTES) && tag !== lastTag) return { keys, end: tag };
      lastTag = tag;
      visits++;
      if (!partition.isReadable(location)) {
        this.isIncomplete = true;
        continue;
      }
      partition.readAt(location, record);
      if (!this.isDueFor(record)) continue;
      keys.push(record.key().slice());
      bytes += record.kind === RECORD_PACKED ? compressedLength(record.bytes, record.keyEnd) : record.valueBytes;
    }
    return { keys, end: undefined };
  }

  private isDueFor(record: RecordView): boolean {
    if (record.kind === RECORD_VALUE) return this.isFirstPass && isWorthCompressing(record.valueBytes);
    if (record.kind !== RECORD_PACKED || dictionaryOf(record.bytes, record.keyEnd) >= this.number) return false;
    this.hasFoundEarlier = true;
    return true;
  }
}

/**
 * Returns the value of `key` as it would be stored now. Returns undefined if it is already stored that way, does not
 * exist, or is large. It changes nothing.
 * @param pack Compresses a value, or returns undefined to leave it uncompressed.
 */
export function recompressed(
  store: SegmentStore,
  key: Uint8Array,
  pack: (value: Uint8Array) => Uint8Array | undefined,
): RecompressedValue | undefined {
  if (store.lookUp(key, store.clockMs) !== 'hit') return undefined;
  const { kind, version } = store.partition.found;
  if (kind !== RECORD_VALUE && kind !== RECORD_PACKED) return undefined;
  const value = store.entry.copyOfValue();
  const packed = pack(value);
  if (packed !== undefined) return { version, value: packed, isPacked: true };
  return kind === RECORD_PACKED ? { version, value, isPacked: false } : undefined;
}

/**
 * Stores the value of `key` in another form if it still has that version, which changes only memory usage. If there is
 * no space for that, the value stays as it is.
 */
export function storeRecompressed(
  store: SegmentStore,
  key: Uint8Array,
  { version, value, isPacked }: RecompressedValue,
): void {
  if (store.lookUp(key, store.clockMs) !== 'hit' || store.entry.version !== version) return;
  try {
    store.set(key, value, version, store.clockMs, store.entry.expiresAtMs, undefined, isPacked);
  } catch (error) {
    if (!(error instanceof DcacheError && isRejection(error.code))) throw error;
  }
}
