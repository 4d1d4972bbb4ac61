/**
 * This module provides basic operations on byte arrays, their conversion to text, and a slab allocator for small
 * arrays. Every function copies.
 */

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  if (a.length > BYTEWISE_BYTES) return Buffer.compare(a, b) === 0;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Orders like `Buffer.compare`, whose call costs more than comparing a short prefix. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    if (a[i] !== b[i]) return (a[i] ?? 0) - (b[i] ?? 0);
    if (i === 32) return Buffer.compare(a, b);
  }
  return a.length - b.length;
}

/** Returns a copy with its own memory. `slice` is unsuitable because it returns a view for a Buffer. */
export function copyBytes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes);
}

/** Works like `copyBytes`. The result of `Buffer.from` would keep a slab of Node's pool alive. */
export function copyBuffer(bytes: Uint8Array): Buffer {
  const copy = Buffer.alloc(bytes.length);
  setBytes(copy, bytes, 0);
  return copy;
}

/** Returns the same memory as a Buffer. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Returns copies that share memory only with each other. */
export function copyBuffers(parts: readonly Uint8Array[]): Buffer[] {
  const { buffer } = concatBytes(parts);
  let end = 0;
  return parts.map(({ length }) => Buffer.from(buffer, (end += length) - length, length));
}

/** Returns a copy of Latin-1 text. A substring would keep its whole source alive. */
export function copyText(text: string): string {
  return toLatin1(fromLatin1(text));
}

/** It accepts any Uint8Array as its receiver. */
const { fill } = Buffer.prototype as {
  fill: (this: Uint8Array, source: Uint8Array, start: number, end: number) => void;
};
/** From this length on, `memcpy` is worth the call into Node. */
export const MEMCPY_BYTES = 2048;

/**
 * Works like `target.set(source, at)` for ranges that do not overlap. V8 copies shared memory, which holds the store, by
 * words or even by bytes, whereas `Buffer.fill` uses `memcpy`.
 */
export function setBytes(target: Uint8Array, source: Uint8Array, at: number): void {
  if (source.length < MEMCPY_BYTES) target.set(source, at);
  else fill.call(target, source, at, at + source.length);
}

/** Up to this length, copying byte by byte is faster than creating a view. */
const BYTEWISE_BYTES = 256;

/** Copies `count` bytes from `source`, which must not share memory with `target`. */
export function copyInto(target: Uint8Array, at: number, source: Uint8Array, from: number, count: number): void {
  if (count > BYTEWISE_BYTES) setBytes(target, source.subarray(from, from + count), at);
  else for (let i = 0; i < count; i++) target[at + i] = source[from + i] ?? 0;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let offset = 0;
  for (const part of parts) {
    setBytes(joined, part, offset);
    offset += part.length;
  }
  return joined;
}

export function toHex(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes) text += byte.toString(16).padStart(2, '0');
  return text;
}

/** The number of characters passed to one String.fromCharCode call, far below the engines' argument limit. */
const CHUNK = 4096;
/**
 * One scratch array for each common length of keys and names. The engine passes a plain array as arguments in half the
 * time of a typed array.
 */
const CODES = Array.from({ length: 65 }, (_, length) => new Array<number>(length).fill(0));

/**
 * Converts bytes to a string with one character per byte, which is the cheapest way to use a byte string as a Map key.
 * The result is not for display: it is not the text that the bytes encode.
 */
export function toLatin1(bytes: Uint8Array): string {
  if (bytes.length === 1) return String.fromCharCode(bytes[0] ?? 0);
  const codes = CODES[bytes.length];
  if (codes !== undefined) {
    for (let i = 0; i < codes.length; i++) codes[i] = bytes[i] ?? 0;
    return String.fromCharCode.apply(undefined, codes);
  }
  // Spreading uses an iterator, and is several times slower.
  if (bytes.length <= CHUNK) return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

/** The inverse of toLatin1; every character must be below 256. */
export function fromLatin1(text: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(text.length);
  if (text.length > CHUNK) Buffer.from(bytes.buffer).write(text, 'latin1');
  else for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/**
 * The following functions convert keys and values to and from the forms used in JSON and for display.
 *
 * Formats a value for JSON: as text if it is UTF-8, otherwise as base64.
 */
export function formatValue(value: Uint8Array): { value: string } | { valueBase64: string } {
  try {
    return { value: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value) };
  } catch {
    return { valueBase64: Buffer.from(value).toString('base64') };
  }
}

/** Formats a key for JSON: as text if it is UTF-8, otherwise as base64. */
export function formatKey(key: Uint8Array): { key: string } | { keyBase64: string } {
  const shown = formatValue(key);
  return 'value' in shown ? { key: shown.value } : { keyBase64: shown.valueBase64 };
}

/**
 * Formats bytes for display: as text if they are UTF-8 without control characters, otherwise as prefixed base64, which
 * `parseKeyArgument` parses.
 */
export function formatLine(bytes: Uint8Array): string {
  const shown = formatValue(bytes);
  const isPlain =
    'value' in shown && !/[\p{Cc}\u2028\u2029]/u.test(shown.value) && typeof parseKeyArgument(shown.value) === 'string';
  return isPlain ? shown.value : `base64:${Buffer.from(bytes).toString('base64')}`;
}

/**
 * Parses a key typed by a user. Returns the text itself, or the decoded bytes if it is the `formatLine` form of a
 * binary key.
 */
export function parseKeyArgument(text: string): string | Buffer {
  const [, code] = /^base64:([A-Za-z0-9+/]+={0,2})$/.exec(text) ?? [];
  if (code === undefined) return text;
  const bytes = Buffer.from(code, 'base64');
  return formatLine(bytes) === text ? bytes : text;
}

const SLAB_BYTES = 16 * 1024;
/** Longer arrays get their own allocation, so that little of a slab is left unused. */
const MAX_SLAB_ALLOC_BYTES = SLAB_BYTES / 8;

/**
 * A slab allocator for small byte arrays. An array with its own memory costs one allocator call to create and one to
 * free, which is more than it costs to fill most log entries.
 *
 * Each array keeps its whole slab alive, so this suits arrays that are created and dropped in roughly the same order.
 */
export class ByteSlab {
  private slab = new ArrayBuffer(0);
  private left = 0;

  /** Returns `length` zeroed bytes, which the caller owns. */
  take(length: number): Uint8Array<ArrayBuffer> {
    if (length > MAX_SLAB_ALLOC_BYTES) return new Uint8Array(length);
    if (length >= this.left) {
      this.slab = new ArrayBuffer(SLAB_BYTES);
      this.left = SLAB_BYTES;
    }
    const from = SLAB_BYTES - this.left;
    this.left -= length;
    return new Uint8Array(this.slab, from, length);
  }

  copyOf(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** Works like `fromLatin1`. The result takes half as much of the heap. */
  fromLatin1(text: string): Uint8Array<ArrayBuffer> {
    if (text.length > MAX_SLAB_ALLOC_BYTES) return fromLatin1(text);
    const bytes = this.take(text.length);
    for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
    return bytes;
  }
}
