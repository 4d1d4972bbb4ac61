/** Byte arrays: plain operations on them, how they are told as text, and many small ones out of a large one. Every function copies. */

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** A copy of its own memory. Not `slice`: on a Buffer that gives a view. */
export function copyBytes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array(bytes);
}

/** So few are copied in less time than a view of them is made. */
const BYTEWISE_BYTES = 256;

/** `count` bytes of `source`, which is other memory than `target`. */
export function copyInto(target: Uint8Array, at: number, source: Uint8Array, from: number, count: number): void {
  if (count > BYTEWISE_BYTES) target.set(source.subarray(from, from + count), at);
  else for (let i = 0; i < count; i++) target[at + i] = source[from + i] ?? 0;
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let offset = 0;
  for (const part of parts) {
    joined.set(part, offset);
    offset += part.length;
  }
  return joined;
}

export function toHex(bytes: Uint8Array): string {
  let text = '';
  for (const byte of bytes) text += byte.toString(16).padStart(2, '0');
  return text;
}

/** Characters handed to one String.fromCharCode call; far below the engines' limit on arguments. */
const CHUNK = 4096;
/** One for each length that keys and names usually have: the engine hands on a plain array in half the time of a typed one. */
const CODES = Array.from({ length: 65 }, (_, length) => new Array<number>(length).fill(0));

/**
 * Bytes as a string with one character a byte and back: the cheapest way to use a byte string as a Map key. Not for
 * people: the string is not the text that the bytes encode.
 */
export function toLatin1(bytes: Uint8Array): string {
  if (bytes.length === 1) return String.fromCharCode(bytes[0] ?? 0);
  const codes = CODES[bytes.length];
  if (codes !== undefined) {
    for (let i = 0; i < codes.length; i++) codes[i] = bytes[i] ?? 0;
    return String.fromCharCode.apply(undefined, codes);
  }
  // Not spread: that goes through an iterator, and takes several times as long.
  if (bytes.length <= CHUNK) return Reflect.apply(String.fromCharCode, undefined, bytes) as string;
  let text = '';
  for (let i = 0; i < bytes.length; i += CHUNK) text += String.fromCharCode(...bytes.subarray(i, i + CHUNK));
  return text;
}

/** The inverse of toLatin1; every character must be below 256. */
export function fromLatin1(text: string): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/**
 * Keys and values as people and JSON can show them, and back.
 *
 * For JSON: as text if it is UTF-8, else as base64.
 */
export function presentValue(value: Uint8Array): { value: string } | { valueBase64: string } {
  try {
    return { value: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value) };
  } catch {
    return { valueBase64: Buffer.from(value).toString('base64') };
  }
}

/** For JSON: as text if it is UTF-8, else as base64. */
export function presentKey(key: Uint8Array): { key: string } | { keyBase64: string } {
  const shown = presentValue(key);
  return 'value' in shown ? { key: shown.value } : { keyBase64: shown.valueBase64 };
}

/** For people: as text if it is UTF-8 without control characters, else as base64 that says so, which `typedKey` takes back. */
export function presentLine(bytes: Uint8Array): string {
  const shown = presentValue(bytes);
  const isPlain =
    'value' in shown && !/[\p{Cc}\u2028\u2029]/u.test(shown.value) && typeof typedKey(shown.value) === 'string';
  return isPlain ? shown.value : `base64:${Buffer.from(bytes).toString('base64')}`;
}

/** The key that a person means: text, or the bytes of what `presentLine` makes of a key that is none. */
export function typedKey(text: string): string | Buffer {
  const [, code] = /^base64:([A-Za-z0-9+/]+={0,2})$/.exec(text) ?? [];
  if (code === undefined) return text;
  const bytes = Buffer.from(code, 'base64');
  return presentLine(bytes) === text ? bytes : text;
}

const SLAB_BYTES = 16 * 1024;
/** Longer pieces get memory of their own, so that little of a slab is left unused. */
const LONGEST_PIECE_BYTES = SLAB_BYTES / 8;

/**
 * Small byte arrays out of larger ones. An array with memory of its own costs a call to the allocator and one to free it, which is more
 * than what it takes to fill most log entries.
 *
 * A piece keeps all of its slab alive: for what is made and dropped in about the same order.
 */
export class ByteSlab {
  private slab = new ArrayBuffer(0);
  private left = 0;

  /** `length` zeroed bytes, which are the caller's. */
  take(length: number): Uint8Array<ArrayBuffer> {
    if (length > LONGEST_PIECE_BYTES) return new Uint8Array(length);
    if (length >= this.left) {
      this.slab = new ArrayBuffer(SLAB_BYTES);
      this.left = SLAB_BYTES;
    }
    const from = SLAB_BYTES - this.left;
    this.left -= length;
    return new Uint8Array(this.slab, from, length);
  }
}
