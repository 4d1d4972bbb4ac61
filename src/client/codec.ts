/** Converts values to and from bytes. A client uses one codec for all its values. */
import { DcacheError } from '../base/errors.js';
import type { JsonMembers, JsonValue } from './json-types.js';

/**
 * A codec must be pure: the same value always gives the same bytes. Exceptions reach the caller as a DcacheError, with
 * INVALID_ARGUMENT from `encode` (nothing was sent) and VALUE_UNREADABLE from `decode`.
 */
export interface Codec<V> {
  /** Encodes a value. The client copies the result at once, so it may be part of `value` or of a reused buffer. */
  encode(value: V): Uint8Array;
  /** Decodes a value. The callee owns `bytes`. */
  decode(bytes: Uint8Array): V;
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Encodes text as UTF-8. Invalid UTF-8 and strings with a lone surrogate are rejected rather than repaired. */
export const stringCodec: Codec<string> = {
  encode: (value) => encodeText('the value', value),
  decode: (bytes) => decodeText('the value', bytes),
};

/** Passes bytes through unchanged. */
export const bufferCodec: Codec<Buffer> = {
  encode(value) {
    if (value instanceof Uint8Array) return value;
    throw new DcacheError('INVALID_ARGUMENT', `the value is ${kindOf(value)}; it must be a Buffer`);
  },
  decode: (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength),
};

/** The codecs whose results never share memory with their input, or with each other. */
const INDEPENDENT = new WeakSet<object>([stringCodec]);

/**
 * Encodes a value into bytes that only the client references. A request can outlive its call: after an abort or a timeout
 * it may still be in a queue, a gRPC stream or a socket, and a socket cannot give bytes back.
 */
export function encodeOwned<V>(codec: Codec<V>, value: V): Uint8Array {
  const bytes = codec.encode(value);
  // The validation of the request refuses anything but bytes.
  return INDEPENDENT.has(codec) || !(bytes instanceof Uint8Array) ? bytes : Buffer.from(bytes);
}

/** A value must occupy at least this fraction of the buffer that it keeps alive, or it is copied. */
const MIN_SHARE = 1 / 2;

/**
 * Decodes the bytes of a reply with `codec`. They may be a slice of a megabyte-sized buffer, which a value that
 * references them, such as a Buffer, would keep alive. In that case they are copied first.
 */
export function decodeReply<V>(codec: Codec<V>, bytes: Uint8Array): V {
  if (INDEPENDENT.has(codec) || bytes.length >= bytes.buffer.byteLength * MIN_SHARE) return codec.decode(bytes);
  return codec.decode(copyOf(bytes));
}

/** Copies bytes into their own allocation, outside the pool that Node shares between small Buffers. */
export function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/**
 * Encodes values as JSON text. Top-level values that JSON cannot represent (undefined, functions, BigInt) are rejected;
 * nested ones are left to JSON.stringify.
 */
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
 * Creates a JSON codec for one type or a union of types: `jsonCodecOf<User | Report>()`.
 * @param read Converts parsed JSON to the type and throws if it does not match, so that data stored by another
 *   application or another version is detected immediately. If omitted, the value is assumed to have the type.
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

/** Returns the UTF-8 bytes of a string. Throws INVALID_ARGUMENT, naming `what`, for anything else. */
export function encodeText(what: string, text: unknown): Buffer {
  if (typeof text !== 'string') {
    throw new DcacheError('INVALID_ARGUMENT', `${what} is ${kindOf(text)}; it must be a string`);
  }
  if (/\p{Surrogate}/u.test(text)) {
    throw new DcacheError('INVALID_ARGUMENT', `${what} contains a lone surrogate, which UTF-8 cannot encode`);
  }
  return Buffer.from(text);
}

/** Decodes UTF-8. Throws INVALID_ARGUMENT if `bytes` is not valid UTF-8. */
export function decodeText(what: string, bytes: Uint8Array): string {
  try {
    return UTF8.decode(bytes);
  } catch (error) {
    throw new DcacheError('INVALID_ARGUMENT', `${what} is not valid UTF-8`, { cause: error });
  }
}

/** Describes a value's type for error messages, such as "a number" or "null". */
export function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
