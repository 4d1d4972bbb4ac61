/**
 * The value that a lookup found, read in place. Each store has one instance, which every lookup reuses, so a hit
 * allocates nothing until the caller asks for bytes.
 */
import type { ByteSlab } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { ValueCompressor } from '../../compression/value-compressor.js';
import { type Collection, collectionOf } from '../collection.js';
import { tooLongToRead } from '../request-checks.js';
import type { PinnedValue } from '../requests.js';
import { visitRange } from './extents.js';
import { hasExtents } from './fragments.js';
import { offsetOf, segmentOf } from './layout.js';
import type { PartitionStore } from './partition-store.js';
import type { RecordView } from './record.js';
import { isHead, RECORD_HASH, RECORD_HASH_HEAD, RECORD_PACKED, RECORD_VALUE } from './record.js';
import type { Values } from './values.js';

export class StoredEntry {
  /** The key's index tag. */
  tag = 0;
  location = 0;
  /** A copy of the value, made in advance, which the next `copyOfValue` consumes. It is not part of the state. */
  prepared: Uint8Array | undefined;
  private readonly store: PartitionStore;
  private readonly values: Values;
  private readonly packer: ValueCompressor;

  constructor(store: PartitionStore, values: Values, packer: ValueCompressor) {
    this.store = store;
    this.values = values;
    this.packer = packer;
  }

  private get record(): RecordView {
    return this.store.found;
  }

  get version(): number {
    return this.record.version;
  }

  /** The expiry time, or 0 if the value never expires. */
  get expiresAtMs(): number {
    return this.record.expiresAtMs;
  }

  /** Whether the value has been marked as read since it was written or last spared, for `lru`. */
  get isTouched(): boolean {
    return this.store.table.get(segmentOf(this.location)).isTouched(offsetOf(this.location));
  }

  /** Whether the value is a hash or another collection, in which case `value` returns its fields (collections/fields.ts). */
  get isHash(): boolean {
    const { kind } = this.record;
    return kind === RECORD_HASH || kind === RECORD_HASH_HEAD;
  }

  /** The kind of collection, or undefined for a string. */
  get collection(): Collection | undefined {
    if (!this.isHash) return undefined;
    return this.hasExpiringFields ? 'hash' : collectionOf(this.record.number);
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
    return hasExtents(this.record) && this.valueBytes > LIMITS.maxValueBytes;
  }

  /** The value bytes in the first record, which are all the stored bytes unless the value is large. */
  get storedBytes(): number {
    return this.record.valueBytes;
  }

  /**
   * Returns the value. An uncompressed single-record value is a view into the store, borrowed until the next lookup or
   * change. A large or compressed value is assembled in new memory, which the caller owns.
   * @throws DcacheError VALUE_TOO_LARGE for a long string.
   */
  value(): Uint8Array {
    const { record } = this;
    if (record.kind === RECORD_VALUE || record.kind === RECORD_HASH) return record.value();
    if (record.kind === RECORD_PACKED) return this.packer.decompress(record.bytes, record.keyEnd, record.valueEnd);
    if (this.isLongString) throw tooLongToRead(this.valueBytes);
    const joined = new Uint8Array(this.valueBytes);
    this.copyValue(joined, 0);
    return joined;
  }

  /** Returns a copy of the value that the caller owns. For a short-lived copy, pass a `slab` to allocate from. */
  copyOfValue(slab?: ByteSlab): Uint8Array {
    const { prepared } = this;
    this.prepared = undefined;
    if (prepared !== undefined) return prepared;
    const value = this.value();
    if (this.record.kind !== RECORD_VALUE && this.record.kind !== RECORD_HASH) return value;
    if (slab === undefined) return new Uint8Array(value);
    const copy = slab.take(value.length);
    copy.set(value);
    return copy;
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
    const isPatched = hasExtents(this.record);
    let at = isPatched ? from : 0;
    const take = (bytes: Uint8Array): void => {
      if (at < end && at + bytes.length > from)
        target.set(bytes.subarray(Math.max(0, from - at), end - at), Math.max(0, at - from));
      at += bytes.length;
    };
    if (isPatched) visitRange(this.store, this.record, from, end, take);
    else if (!isHead(this.record.kind)) take(this.value());
    else this.values.eachFragment(this.record, take);
    this.reread();
    return target;
  }

  /** Copies the value to `target` at `at`, where there must be space for it. */
  copyValue(target: Uint8Array, at: number): void {
    const { record } = this;
    if (isHead(record.kind)) this.values.copyFragments(record, target, at);
    else target.set(this.value(), at);
    this.reread();
  }

  /** Returns the value's bytes without a copy, pinned until the caller releases them. */
  pin(): PinnedValue {
    if (this.record.kind === RECORD_PACKED) {
      const value = this.value();
      return { parts: [value], bytes: value.length, release: () => undefined };
    }
    const parts: Uint8Array[] = [];
    const segments = new Set<number>();
    const keep = (bytes: Uint8Array, location = this.location): void => {
      parts.push(bytes);
      segments.add(segmentOf(location));
    };
    if (isHead(this.record.kind)) this.values.eachFragment(this.record, keep);
    else keep(this.record.value());
    const unpins = Array.from(segments, (number) => this.store.table.get(number).pin());
    this.reread();
    const { valueBytes: bytes } = this;
    return {
      parts,
      bytes,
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
