/**
 * This module encodes the fields of a hash in insertion order:
 *
 *   fields := (length of the name(varint) length of the value(varint) name value [expiry])*
 *   expiry := 0x80 0x80 0x00 0x06 ms since 1970(6 bytes)          no length begins like this
 *
 * The concatenation of such encodings is again a valid one. The bytes are trusted, because only this file writes them.
 */
import { ByteSlab, EMPTY_BYTES } from '../base/bytes.js';
import { writeVarint } from '../base/varint.js';
import { copyBytes, read48, varintBytes, write48 } from './codecs/field-bytes.js';

export interface Field {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** When the field of a hash expires, in ms since 1970 (field-expiry.ts). */
  readonly expiresAtMs?: number | undefined;
}

const EXPIRY_MARK = Uint8Array.of(0x80, 0x80, 0, 6);
export const EXPIRY_BYTES = EXPIRY_MARK.length + 6;

/** The allocator for changed buckets, which are soon written and dropped. */
const SLAB = new ByteSlab();

/** Iterates over encoded fields. */
export class FieldCursor {
  /** The offsets of the current field's start, name, value, expiry and end. */
  start = 0;
  nameStart = 0;
  valueStart = 0;
  valueEnd = 0;
  end = 0;
  private readonly bytes: Uint8Array;

  constructor(fields: Uint8Array) {
    this.bytes = fields;
  }

  /** Advances to the next field. Returns false after the last one. */
  next(): boolean {
    const { bytes } = this;
    if (this.end >= bytes.length) return false;
    this.start = this.end;
    let at = this.end;
    let byte = bytes[at++] ?? 0;
    let nameBytes = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[at++] ?? 0;
      nameBytes |= (byte & 0x7f) << shift;
    }
    byte = bytes[at++] ?? 0;
    let valueBytes = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[at++] ?? 0;
      valueBytes |= (byte & 0x7f) << shift;
    }
    this.nameStart = at;
    this.valueStart = at + nameBytes;
    at = this.valueEnd = this.valueStart + valueBytes;
    const expires = at < bytes.length && bytes[at] === 0x80 && bytes[at + 1] === 0x80 && bytes[at + 2] === 0;
    this.end = expires ? at + EXPIRY_BYTES : at;
    return true;
  }

  /** Advances to the field with that name, ignoring stubs. Returns false if there is none. */
  find(name: Uint8Array): boolean {
    while (this.next()) if (this.hasName(name) && !this.isStub) return true;
    return false;
  }

  /** A view of the current field's name. */
  get name(): Uint8Array {
    return this.bytes.subarray(this.nameStart, this.valueStart);
  }

  /** A view of the current field's value. */
  get value(): Uint8Array {
    return this.bytes.subarray(this.valueStart, this.valueEnd);
  }

  /** The current field's expiry time, or Infinity. */
  get expiresAtMs(): number {
    return this.end === this.valueEnd ? Infinity : read48(this.bytes, this.valueEnd + EXPIRY_MARK.length);
  }

  /** The current field, as views. */
  get field(): Field {
    const { name, value, expiresAtMs } = this;
    return expiresAtMs === Infinity ? { name, value } : { name, value, expiresAtMs };
  }

  get sizeBytes(): number {
    return this.end - this.start;
  }

  /** Whether the current field stands for one in overflow records (overflow.ts). */
  get isStub(): boolean {
    return this.bytes[this.start + 1] === 0 && (this.bytes[this.start] ?? 0) >= 0x80;
  }

  private hasName(name: Uint8Array): boolean {
    const { bytes, nameStart } = this;
    if (this.valueStart - nameStart !== name.length) return false;
    // Names often share a prefix, and rarely a suffix.
    for (let i = name.length - 1; i >= 0; i--) if (bytes[nameStart + i] !== name[i]) return false;
    return true;
  }
}

export function fieldBytes({ name, value, expiresAtMs }: Field): number {
  const expiryBytes = expiresAtMs === undefined ? 0 : EXPIRY_BYTES;
  return varintBytes(name.length) + varintBytes(value.length) + name.length + value.length + expiryBytes;
}

/** @returns The offset at which the field ends. */
export function writeField(target: Uint8Array, at: number, { name, value, expiresAtMs }: Field): number {
  const nameStart = writeVarint(target, writeVarint(target, at, name.length), value.length);
  copyBytes(name, target, nameStart);
  copyBytes(value, target, nameStart + name.length);
  const end = nameStart + name.length + value.length;
  if (expiresAtMs === undefined) return end;
  copyBytes(EXPIRY_MARK, target, end);
  write48(target, end + EXPIRY_MARK.length, expiresAtMs);
  return end + EXPIRY_BYTES;
}

export function encodeExpiry(expiresAtMs: number | undefined): Uint8Array {
  if (expiresAtMs === undefined) return EMPTY_BYTES;
  const bytes = new Uint8Array(EXPIRY_BYTES);
  bytes.set(EXPIRY_MARK);
  write48(bytes, EXPIRY_MARK.length, expiresAtMs);
  return bytes;
}

export function hasExpiry({ expiresAtMs }: Field): boolean {
  return expiresAtMs !== undefined;
}

export function encodeFields(fields: readonly Field[]): Uint8Array {
  const bytes = new Uint8Array(fields.reduce((sum, field) => sum + fieldBytes(field), 0));
  let at = 0;
  for (const field of fields) at = writeField(bytes, at, field);
  return bytes;
}

/** Decodes fields, whose names and values are views of the input. */
export function fieldsIn(bytes: Uint8Array): Field[] {
  const cursor = new FieldCursor(bytes);
  const fields: Field[] = [];
  while (cursor.next()) fields.push(cursor.field);
  return fields;
}

/** Like `fieldsIn`, but decodes lazily. */
export function* eachFieldIn(bytes: Uint8Array): Generator<Field> {
  const cursor = new FieldCursor(bytes);
  while (cursor.next()) yield cursor.field;
}

/**
 * Returns a copy of `fields` with the bytes from `start` to `end` replaced by `field`, or removed if it is undefined.
 * The caller owns the result.
 */
export function replaced(fields: Uint8Array, start: number, end: number, field: Field | undefined): Uint8Array {
  const newBytes = field === undefined ? 0 : fieldBytes(field);
  const bytes = SLAB.take(fields.length - (end - start) + newBytes);
  // No view is allocated if all fields precede the change.
  if (start > 0) bytes.set(start === fields.length ? fields : fields.subarray(0, start));
  if (field !== undefined) writeField(bytes, start, field);
  if (end < fields.length) bytes.set(fields.subarray(end), start + newBytes);
  return bytes;
}

/** Returns a copy of `fields` that is followed by `added`. The caller owns the result. */
export function extended(fields: Uint8Array, added: readonly Field[]): Uint8Array {
  const bytes = SLAB.take(added.reduce((sum, field) => sum + fieldBytes(field), fields.length));
  bytes.set(fields);
  let at = fields.length;
  for (const field of added) at = writeField(bytes, at, field);
  return bytes;
}

/** Returns a view of the value of one field, or undefined if there is no such field. */
export function valueIn(fields: Uint8Array, name: Uint8Array): Uint8Array | undefined {
  const cursor = new FieldCursor(fields);
  return cursor.find(name) ? cursor.value : undefined;
}
