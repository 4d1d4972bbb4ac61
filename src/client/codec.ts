/** How values become bytes and bytes values. A codec is chosen once, for all values of a client. */
import { DcacheError } from '../base/errors.js';
import type { JsonMembers, JsonValue } from './json-types.js';

/**
 * Must be pure: the same value gives the same bytes. What either function throws reaches the caller as a DcacheError, with
 * INVALID_ARGUMENT from `encode` (nothing was sent) and VALUE_UNREADABLE from `decode`.
 */
export interface Codec<V> {
  /** The bytes are handed over: nobody may write to them until the request is answered. */
  encode(value: V): Uint8Array;
  /** `bytes` belongs to the callee. */
  decode(bytes: Uint8Array): V;
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Text as UTF-8. Bytes that are no UTF-8, and strings with half a surrogate pair, are refused rather than mended. */
export const stringCodec: Codec<string> = {
  encode: (value) => encodeText('the value', value),
  decode: (bytes) => decodeText('the value', bytes),
};

/** Bytes as they are, not copied on the way in or out. */
export const bufferCodec: Codec<Buffer> = {
  encode(value) {
    if (value instanceof Uint8Array) return value;
    throw new DcacheError('INVALID_ARGUMENT', `the value is ${kindOf(value)}; it must be a Buffer`);
  },
  decode: (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength),
};

/** Those whose values never lie in the bytes that they were made of. */
const INDEPENDENT = new WeakSet<object>([stringCodec]);

/** A value takes up at least this part of the memory that is kept for it, or is copied. */
const LEAST_SHARE = 1 / 2;

/**
 * What `codec` makes of bytes of a reply. Those may lie among a megabyte of others, which a value that is made of them in place, as Buffers are,
 * would keep alive for as long as it is kept itself: it gets memory of its own then.
 */
export function decodeReply<V>(codec: Codec<V>, bytes: Uint8Array): V {
  if (INDEPENDENT.has(codec) || bytes.length >= bytes.buffer.byteLength * LEAST_SHARE) return codec.decode(bytes);
  return codec.decode(copyOf(bytes));
}

/** In memory of its own, and not in that which Node shares between small Buffers. */
export function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** JSON text. What JSON has no word for (undefined, functions, BigInt) is refused at the top, as JSON.stringify does below. */
export const jsonCodec: Codec<JsonValue> = {
  encode(value) {
    const text: unknown = JSON.stringify(value);
    if (typeof text !== 'string') throw new DcacheError('INVALID_ARGUMENT', `JSON cannot represent ${kindOf(value)}`);
    return Buffer.from(text);
  },
  decode: (bytes) => JSON.parse(decodeText('the value', bytes)) as JsonValue,
};

INDEPENDENT.add(jsonCodec);

/**
 * JSON text of values of one type, or of a union of types: `jsonCodecOf<User | Report>()`.
 * @param read turns parsed JSON into the type, and throws when it is something else. What was stored by another version of
 * a program, or by another program, is recognised here and not three calls later. Left out, it is believed to be of the type.
 */
export function jsonCodecOf<V extends JsonValue>(read: (json: JsonValue) => V): Codec<V>;
export function jsonCodecOf<V extends JsonMembers<V>>(read?: (json: JsonValue) => V): Codec<V>;
export function jsonCodecOf<V>(read = (json: JsonValue) => json as V): Codec<V> {
  const codec: Codec<V> = {
    encode: (value) => jsonCodec.encode(value as JsonValue),
    decode: (bytes) => read(jsonCodec.decode(bytes)),
  };
  INDEPENDENT.add(codec);
  return codec;
}

/** The UTF-8 bytes of a string. Throws INVALID_ARGUMENT for anything else, `what` being its name in the message. */
export function encodeText(what: string, text: unknown): Buffer {
  if (typeof text !== 'string') {
    throw new DcacheError('INVALID_ARGUMENT', `${what} is ${kindOf(text)}; it must be a string`);
  }
  if (/\p{Surrogate}/u.test(text)) {
    throw new DcacheError('INVALID_ARGUMENT', `${what} contains a lone surrogate, which UTF-8 cannot encode`);
  }
  return Buffer.from(text);
}

/** Throws INVALID_ARGUMENT when `bytes` is no UTF-8. */
export function decodeText(what: string, bytes: Uint8Array): string {
  try {
    return UTF8.decode(bytes);
  } catch (error) {
    throw new DcacheError('INVALID_ARGUMENT', `${what} is not valid UTF-8`, { cause: error });
  }
}

/** "a number", "null", for messages about wrong types. */
export function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
