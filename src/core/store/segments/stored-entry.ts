/**
 * The value that a lookup found, read in place. Each store has one instance, which every lookup reuses, so a hit
 * allocates nothing until the caller asks for bytes.
 */
import { type ByteSlab, setBytes } from '../../../base/bytes.js';
import { type Collection, collectionOf } from '../../../protocol/collection.js';
import { decodeHashHead } from '../collections/hash-head.js';
import { type DocumentKind, documentOf } from '../../../protocol/data-types.js';
import { bytesOf, type PinnedValue, type ValuePart } from '../../../protocol/replies.js';
import { tooLongToRead } from '../../../protocol/request-checks.js';
import { visitRange } from './extents.js';
import { decodeHeadValue, hasExtents, isReshaped } from './fragments.js';
import { segmentOf } from './layout.js';
import type { PartitionStore } from './partition-store.js';
import { type RecordView, isHead, RECORD_COLLECTION, RECORD_COLLECTION_HEAD } from './record.js';
import type { Values } from './values.js';

export class StoredEntry {
  /** The key's index tag. */
  tag = 0;
  location = 0;
  /** A copy of the value, made in advance, which the next `copyOfValue` consumes. It is not part of the state. */
  prepared: Uint8Array | undefined;
  private readonly store: PartitionStore;
  private readonly values: Values;

  constructor(store: PartitionStore, values: Values) {
    this.store = store;
    this.values = values;
  }

  private get record(): RecordView {
    return this.store.found;
  }

  get version(): number {
    return this.store.found.version;
  }

  /** The expiry time, or 0 if the value never expires. */
  get expiresAtMs(): number {
    return this.store.found.expiresAtMs;
  }

  /** Whether the value is a hash or another collection, in which case `value` returns its fields (collections/fields.ts). */
  get isHash(): boolean {
    const { kind } = this.record;
    return kind === RECORD_COLLECTION || kind === RECORD_COLLECTION_HEAD;
  }

  /** The kind of collection, if the value is one. */
  get collection(): Collection | undefined {
    if (!this.isHash) return undefined;
    return this.hasExpiringFields ? 'hash' : collectionOf(this.record.number);
  }

  /** The kind of document, if the value is one. */
  get document(): DocumentKind | undefined {
    const { number } = this.store.found;
    return number === 0 || this.isHash ? undefined : documentOf(number);
  }

  get isString(): boolean {
    return this.record.number === 0 && !this.isHash;
  }

  get hasExpiringFields(): boolean {
    return this.record.hasExpiringFields;
  }

  /** The length of the value, however it is stored. */
  get valueBytes(): number {
    return this.values.valueBytes(this.record);
  }

  /** Whether the value is a string that can only be read in ranges (extents.ts). */
  get isLongString(): boolean {
    return hasExtents(this.record) && this.valueBytes > this.values.limiter.maxValueBytes;
  }

  /** Whether the value is a string with pages, in a cluster that has dictionaries. */
  get mayHaveCompressedPages(): boolean {
    return isReshaped(this.record) && this.store.contents.hasDictionaries;
  }

  /** The value bytes in the first record, which are all the stored bytes unless the value is large. */
  get storedBytes(): number {
    return this.record.valueBytes;
  }

  /**
   * Returns the bytes that the value takes in all its records, without the headers of a string's records. A fragment
   * that is not local counts as empty.
   */
  totalStoredBytes(): number {
    const { record, store } = this;
    if (record.kind === RECORD_COLLECTION_HEAD) return record.valueBytes + decodeHashHead(record).storedBytes;
    if (!isReshaped(record)) return isHead(record.kind) ? this.valueBytes : record.valueBytes;
    const { version, count } = decodeHeadValue(record);
    const key = record.key();
    let bytes = 0;
    for (let number = 0; number < count; number++)
      if (store.findFragment(key, this.tag, version, number) !== 0) bytes += store.found.valueBytes;
    this.reread();
    return bytes;
  }

  /**
   * Returns the value. A single-record value is borrowed until the next lookup or change. A large value is assembled in new memory, which the caller owns.
   * @throws DcacheError VALUE_TOO_LARGE for a long string.
   */
  value(): Uint8Array {
    const { record } = this;
    if (!isHead(record.kind)) return this.store.contents.of(record);
    if (this.isLongString) throw tooLongToRead(this.valueBytes, this.values.limiter.maxValueBytes);
    const joined = new Uint8Array(this.valueBytes);
    this.copyValue(joined, 0);
    return joined;
  }

  /** Returns a copy of the value that the caller owns. For a short-lived copy, pass a `slab` to allocate from. */
  copyOfValue(slab?: ByteSlab): Uint8Array {
    const { prepared } = this;
    this.prepared = undefined;
    if (prepared !== undefined) return prepared;
    return isHead(this.record.kind) ? this.value() : this.store.contents.copyOf(this.record, slab);
  }

  /**
   * Returns the bytes from `from` up to but excluding `end`, as far as they exist. No other bytes of a large value are
   * copied.
   * @param target A buffer of that length.
   */
  part(
    from: number,
    end: number,
    target: Uint8Array = new Uint8Array(Math.max(0, Math.min(end, this.valueBytes) - from)),
  ): Uint8Array {
    const isListed = hasExtents(this.record);
    let at = isListed ? from : 0;
    const take = (part: ValuePart): void => {
      if (at < end && at + part.length > from)
        setBytes(target, bytesOf(part).subarray(Math.max(0, from - at), end - at), Math.max(0, at - from));
      at += part.length;
    };
    if (isListed) visitRange(this.store, this.record, from, end, take);
    else if (!isHead(this.record.kind)) take(this.value());
    else this.values.eachFragment(this.record, take);
    this.reread();
    return target;
  }

  /** Copies the value to `target` at `at`, where there must be space for it. */
  copyValue(target: Uint8Array, at: number): void {
    const { record } = this;
    if (isHead(record.kind)) this.values.copyFragments(record, target, at);
    else setBytes(target, this.value(), at);
    this.reread();
  }

  /** Returns the value's bytes without a copy, pinned until the caller releases them. */
  pin(): PinnedValue {
    const parts: ValuePart[] = [];
    const segments = new Set<number>();
    const keep = (part: ValuePart, location = this.location): void => {
      parts.push(part);
      segments.add(segmentOf(location));
    };
    if (isHead(this.record.kind)) this.values.eachFragment(this.record, keep);
    else keep(this.store.contents.partOf(this.record));
    const pinned = Array.from(segments, (number) => this.store.table.get(number));
    const unpins = pinned.map((segment) => segment.pin());
    const blocks = pinned.map(({ currentBlock }) => currentBlock);
    this.reread();
    const { valueBytes: bytes } = this;
    return {
      parts,
      bytes,
      segments: {
        bytes: blocks.reduce((sum, block) => sum + (block?.bytes.length ?? 0), 0),
        freedBytes: () => blocks.reduce((sum, block) => sum + (block?.freed === true ? block.bytes.length : 0), 0),
      },
      release: () => {
        for (const unpin of unpins.splice(0)) unpin();
      },
    };
  }

  /** Reads the key's record again, because fragment lookups have reused the same view. */
  private reread(): void {
    this.store.readAt(this.location, this.store.found);
  }
}
