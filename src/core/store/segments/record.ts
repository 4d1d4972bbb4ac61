/**
 * This module defines the encoding of a record in a segment:
 *
 *   flags 1 | key length varint | value length varint | version 6 | [expiry 6] | [fragment number 4] | key | value | zeros
 *
 * In the first record of a collection, the highest three bits of the flags give its kind (collection.ts). One flag
 * marks a compressed value (compression/value-compressor.ts). Head records are never compressed. Integers are
 * little-endian. Without an expiry, the header takes at most 12 bytes for keys below 16 KiB and values below 2 MiB. A
 * record takes a multiple of 4 bytes, and at least 16. Flags are never 0, so the zeros after the last record read as
 * the end. Live records are never changed in place, because sealed segments are checksummed and erasure-coded.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES, setBytes } from '../../../base/bytes.js';
import { slotOf } from '../../../base/slots.js';
import { writeVarint } from '../../../base/varint.js';
import { uncompressedLength } from '../../compression/value-compressor.js';
import { EXPIRING_HASH } from '../../../protocol/collection.js';
import { SPAN_BYTES, UNIT_BYTES } from './layout.js';
import { varintBytes, copyBytes, write48, read48 } from '../../../protocol/codecs/field-bytes.js';

/**
 * The record kinds for strings. `value` holds a key and its value, `head` a key and the description of its fragments,
 * and `fragment` one piece of a large value.
 */
export const RECORD_VALUE = 1;
export const RECORD_HEAD = 2;
export const RECORD_FRAGMENT = 3;
/**
 * The record kinds for collections of every type. `collection` holds a key and all its fields, `collection head` a key
 * and the description of its buckets, and `bucket` some of the fields or a piece of them. A lazy-free record holds the
 * contents of a deleted collection's head until its buckets are removed, and is not the first record of any key.
 */
export const RECORD_COLLECTION = 17;
export const RECORD_COLLECTION_HEAD = 18;
export const RECORD_BUCKET = 19;
export const RECORD_LAZY_FREE = 27;
/** The kinds that the first record of a key can have. */
export type KeyRecordKind =
  | typeof RECORD_VALUE
  | typeof RECORD_HEAD
  | typeof RECORD_COLLECTION
  | typeof RECORD_COLLECTION_HEAD;
export type RecordKind = KeyRecordKind | typeof RECORD_FRAGMENT | typeof RECORD_BUCKET | typeof RECORD_LAZY_FREE;

const KIND_MASK = 27;
const HAS_EXPIRY = 4;
const COLLECTION_SHIFT = 5;
/**
 * The flags for a compressed value in the first record of a key, and in a numbered record. Before cluster version 10,
 * only `value` records are compressed.
 */
const KEY_COMPRESSED = 8;
const NUMBERED_COMPRESSED = 32;

/** Returns whether this kind is the first record of a key, rather than one found through a head. */
export function isKeyRecord(kind: RecordKind): kind is KeyRecordKind {
  return (kind & 3) !== 3;
}

/** Returns whether this kind is found by its number, through a head. */
export function isNumbered(kind: RecordKind): kind is typeof RECORD_FRAGMENT | typeof RECORD_BUCKET {
  return (kind & 11) === 3;
}

/** Returns whether this kind describes records that are found by their numbers (fragments.ts). */
export function isHead(kind: RecordKind): boolean {
  return kind === RECORD_HEAD || kind === RECORD_COLLECTION_HEAD || kind === RECORD_LAZY_FREE;
}

function headerBytes(kind: RecordKind, keyBytes: number, valueBytes: number, expires: boolean): number {
  return 7 + varintBytes(keyBytes) + varintBytes(valueBytes) + (expires ? 6 : 0) + (isNumbered(kind) ? 4 : 0);
}

/** Returns the bytes that a record takes in a segment. */
export function recordBytes(kind: RecordKind, keyBytes: number, valueBytes: number, expires: boolean): number {
  const bytes = headerBytes(kind, keyBytes, valueBytes, expires) + keyBytes + valueBytes;
  return Math.max(SPAN_BYTES, (bytes + UNIT_BYTES - 1) & -UNIT_BYTES);
}

/**
 * Returns the size of the largest value that fits in a record of at most `availableBytes`, or a negative number if none
 * does.
 */
export function largestValueBytes(
  kind: RecordKind,
  keyBytes: number,
  availableBytes: number,
  expires: boolean,
): number {
  return (availableBytes & -UNIT_BYTES) - headerBytes(kind, keyBytes, availableBytes, expires) - keyBytes;
}

/** Writes a record to `target` at `at`, where there must be enough zeroed space. Returns the record's size. */
export function writeRecord(
  target: Uint8Array,
  at: number,
  kind: RecordKind,
  key: Uint8Array,
  value: Uint8Array,
  version: number,
  expiresAtMs: number,
  number: number,
  isCompressed = false,
): number {
  const keyBytes = key.length;
  const valueBytes = value.length;
  const expires = expiresAtMs > 0;
  const size = recordBytes(kind, keyBytes, valueBytes, expires);
  assert(at + size <= target.length, 'a record fits its segment');
  const hasNumber = isNumbered(kind);
  const compressed = !isCompressed ? 0 : hasNumber ? NUMBERED_COMPRESSED : KEY_COMPRESSED;
  target[at] = kind | compressed | (expires ? HAS_EXPIRY : 0) | (hasNumber ? 0 : number << COLLECTION_SHIFT);
  let cursor = writeVarint(target, at + 1, keyBytes);
  cursor = writeVarint(target, cursor, valueBytes);
  cursor = write48(target, cursor, version);
  if (expires) cursor = write48(target, cursor, expiresAtMs);
  if (hasNumber) {
    target[cursor] = number;
    target[cursor + 1] = number >>> 8;
    target[cursor + 2] = number >>> 16;
    target[cursor + 3] = number >>> 24;
    cursor += 4;
  }
  copyBytes(key, target, cursor);
  copyBytes(value, target, cursor + keyBytes);
  return size;
}

/** The bytes that `writeDeadHeader` writes. */
export const DEAD_HEADER_BYTES = 12;

/** Writes the header of a record of `sizeBytes` that is never live, so that a traversal skips whatever follows it. */
export function writeDeadHeader(target: Uint8Array, sizeBytes: number): void {
  target.fill(0, 0, DEAD_HEADER_BYTES)[0] = RECORD_VALUE;
  // The header takes 9 to 11 bytes, and the size is rounded up.
  writeVarint(target, 2, sizeBytes - 11);
}

/**
 * A record that is read in place. One instance is reused for many records, so reading allocates nothing; a caller that
 * needs a field later must copy it first. `bytes` is borrowed from the segment and is valid until the next change to
 * the store.
 */
export class RecordView {
  bytes: Uint8Array = EMPTY_BYTES;
  kind: RecordKind = RECORD_VALUE;
  /** The bytes that the record takes in its segment. */
  sizeBytes = 0;
  keyStart = 0;
  keyEnd = 0;
  valueEnd = 0;
  version = 0;
  /** The expiry time, or 0 if the record never expires. */
  expiresAtMs = 0;
  /** The number of a fragment or bucket, the collection kind in the first record of a collection, and otherwise 0. */
  number = 0;
  isCompressed = false;

  /** The length of the value as it is stored. */
  get valueBytes(): number {
    return this.valueEnd - this.keyEnd;
  }

  /** The uncompressed length of the value. */
  get contentBytes(): number {
    return this.isCompressed ? uncompressedLength(this.bytes, this.keyEnd) : this.valueBytes;
  }

  /** Whether this is the first record of a hash that may have expiring fields (collections/field-expiry.ts). */
  get hasExpiringFields(): boolean {
    return this.number === EXPIRING_HASH && isKeyRecord(this.kind);
  }

  /** Reads the record that starts at `at`. */
  read(bytes: Uint8Array, at: number): void {
    this.bytes = bytes;
    const flags = bytes[at] ?? 0;
    this.isCompressed = (flags & 11) === (KEY_COMPRESSED | RECORD_VALUE);
    const kind = (flags & (this.isCompressed ? KIND_MASK - KEY_COMPRESSED : KIND_MASK)) as RecordKind;
    this.kind = kind;
    let cursor = at + 1;
    let byte = bytes[cursor++] ?? 0;
    let keyBytes = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[cursor++] ?? 0;
      keyBytes |= (byte & 0x7f) << shift;
    }
    byte = bytes[cursor++] ?? 0;
    let valueBytes = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[cursor++] ?? 0;
      valueBytes |= (byte & 0x7f) << shift;
    }
    this.version = read48(bytes, cursor);
    cursor += 6;
    this.expiresAtMs = 0;
    if ((flags & HAS_EXPIRY) !== 0) {
      this.expiresAtMs = read48(bytes, cursor);
      cursor += 6;
    }
    this.number = flags >>> COLLECTION_SHIFT;
    if (isNumbered(kind)) {
      this.isCompressed = (flags & NUMBERED_COMPRESSED) !== 0;
      this.number =
        (bytes[cursor] ?? 0) |
        ((bytes[cursor + 1] ?? 0) << 8) |
        ((bytes[cursor + 2] ?? 0) << 16) |
        ((bytes[cursor + 3] ?? 0) << 24);
      cursor += 4;
    }
    this.keyStart = cursor;
    this.keyEnd = cursor + keyBytes;
    this.valueEnd = this.keyEnd + valueBytes;
    this.sizeBytes = Math.max(SPAN_BYTES, (this.valueEnd - at + UNIT_BYTES - 1) & -UNIT_BYTES);
  }

  /**
   * Returns whether the record ends within `length` bytes. Data from another source may not, and its key and value must
   * not be accessed then.
   */
  endsWithin(length: number): boolean {
    return this.keyStart <= this.keyEnd && this.keyEnd <= this.valueEnd && this.valueEnd <= length;
  }

  keyEquals(key: Uint8Array, start: number, end: number): boolean {
    const bytes = this.bytes;
    let at = this.keyStart;
    if (this.keyEnd - at !== end - start) return false;
    for (let i = start; i < end; i++, at++) if (bytes[at] !== key[i]) return false;
    return true;
  }

  /** Returns whether this is fragment or bucket `number` of the value that `key` received at `version`. */
  isPartOf(key: Uint8Array, version: number, number: number): boolean {
    return (
      isNumbered(this.kind) && this.version === version && this.number === number && this.keyEquals(key, 0, key.length)
    );
  }

  /** Returns the key, which is borrowed until the next change to the store. */
  key(): Uint8Array {
    return this.bytes.subarray(this.keyStart, this.keyEnd);
  }

  /** Returns the value as it is stored, which is borrowed until the next change to the store. */
  value(): Uint8Array {
    return this.bytes.subarray(this.keyEnd, this.valueEnd);
  }
}

/** The keys that a store still has records of, but that no longer exist there. */
export interface DeadKeys {
  /** Keys whose value has a lower version have been flushed. */
  readonly liveFrom: number;
  /** Keys in lower slots have moved to another partition (I75). */
  readonly movedBelow: number;
}

/** Returns whether the record is the first record of such a key. */
export function isDeadKey({ liveFrom, movedBelow }: DeadKeys, record: RecordView): boolean {
  if (record.version < liveFrom) return isKeyRecord(record.kind);
  return movedBelow > 0 && isKeyRecord(record.kind) && slotOf(record.key()) < movedBelow;
}
/**
 * The corresponding threshold for words. It is higher because a word loop is faster, and the engine call needs a view,
 * which becomes garbage.
 */
const COPY_BY_LOOP_WORDS = 320;

/** Copies `count` words of `source` from `start` on to `target` at `at`. */
export function copyWords(source: Int32Array, start: number, count: number, target: Int32Array, at: number): void {
  if (count > COPY_BY_LOOP_WORDS) {
    const bytes = new Uint8Array(source.buffer, source.byteOffset + 4 * start, 4 * count);
    setBytes(new Uint8Array(target.buffer, target.byteOffset, target.byteLength), bytes, 4 * at);
    return;
  }
  for (let i = 0; i < count; i++) target[at + i] = source[start + i] ?? 0;
}

/**
 * A reusable list of records by tag, location and size, which a command supersedes or removes. Sizes and tags accompany
 * the locations because a replica that has dropped a segment's bytes cannot read them there
 * (docs/internals/replication.md).
 */
export class RecordRefs {
  /** The number of listed records. The arrays may be longer, so that clearing allocates nothing. */
  count = 0;
  private readonly tagList: number[] = [];
  private readonly locationList: number[] = [];
  private readonly sizeList: number[] = [];

  add(tag: number, location: number, sizeBytes: number): void {
    this.tagList[this.count] = tag;
    this.locationList[this.count] = location;
    this.sizeList[this.count] = sizeBytes;
    this.count++;
  }

  clear(): void {
    this.count = 0;
  }

  /** Returns the tag of record `i`, which is in 0..count-1. */
  tag(i: number): number {
    return this.tagList[i] ?? 0;
  }

  location(i: number): number {
    return this.locationList[i] ?? 0;
  }

  sizeBytes(i: number): number {
    return this.sizeList[i] ?? 0;
  }

  totalBytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.count; i++) bytes += this.sizeBytes(i);
    return bytes;
  }
}
