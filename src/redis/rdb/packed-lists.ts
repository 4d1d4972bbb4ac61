/**
 * Handles Redis's encodings of small collections, which hold all items in one packed list with integers in binary. That
 * list is a listpack since Redis 7 and was a ziplist before. Small sets of integers have their own encoding, the
 * intset.
 */
import { ByteWriter } from '../../base/byte-writer.js';

/** Reports a malformed packed list. */
export class MalformedList extends Error {}

/** An item and the offset of the next one. */
interface Item {
  readonly value: Uint8Array;
  readonly next: number;
}

const END = 0xff;

/**
 * Decodes a listpack.
 *
 *   listpack := bytes(4) items(2) (encoding and value, their length backwards)* 0xFF
 * @throws MalformedList if it is malformed.
 */
export function itemsOfListpack(bytes: Buffer): readonly Uint8Array[] {
  return itemsFrom(bytes, 6, listpackItem);
}

/**
 * Decodes a ziplist.
 *
 *   ziplist := bytes(4) last(4) items(2) (length of the previous item, encoding and value)* 0xFF
 * @throws MalformedList if it is malformed.
 */
export function itemsOfZiplist(bytes: Buffer): readonly Uint8Array[] {
  return itemsFrom(bytes, 10, ziplistItem);
}

/**
 * Decodes an intset.
 *
 *   intset := bytes per item(4) items(4) item*
 * @throws MalformedList if it is malformed.
 */
export function itemsOfIntset(bytes: Buffer): readonly Uint8Array[] {
  const [width, count] = bytes.length < 8 ? [0, 0] : [bytes.readUInt32LE(0), bytes.readUInt32LE(4)];
  if (![2, 4, 8].includes(width) || bytes.length !== 8 + width * count) throw new MalformedList();
  return Array.from({ length: count }, (_, i) => {
    const at = 8 + width * i;
    return integer(width === 8 ? bytes.readBigInt64LE(at) : bytes.readIntLE(at, width), at).value;
  });
}

/**
 * Decodes a zipmap, the small hash of Redis 2.4.
 *
 *   zipmap := count(1) (length name length padding(1) value unused*)* 0xFF              length := 0..253 | 254 uint32
 * @throws MalformedList if it is malformed.
 */
export function itemsOfZipmap(bytes: Buffer): readonly Uint8Array[] {
  const items: Uint8Array[] = [];
  let at = 1;
  while (bytes[at] !== END) {
    const width = bytes[at] === 254 ? 5 : 1;
    if (at + width >= bytes.length) throw new MalformedList();
    const length = width === 1 ? bytes.readUInt8(at) : bytes.readUInt32LE(at + 1);
    at += width;
    const padding = items.length % 2 === 1 ? bytes.readUInt8(at++) : 0;
    const { value, next } = text(bytes, at, length);
    items.push(value);
    at = next + padding;
  }
  if (at + 1 !== bytes.length) throw new MalformedList();
  return items;
}

function itemsFrom(
  bytes: Buffer,
  headerBytes: number,
  read: (bytes: Buffer, at: number) => Item,
): readonly Uint8Array[] {
  const items: Uint8Array[] = [];
  try {
    let at = headerBytes;
    while (bytes.readUInt8(at) !== END) {
      const { value, next } = read(bytes, at);
      items.push(value);
      at = next;
    }
    if (at + 1 === bytes.length && bytes.readUInt32LE(0) === bytes.length) return items;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  throw new MalformedList();
}

function listpackItem(bytes: Buffer, at: number): Item {
  const first = bytes.readUInt8(at);
  const item = readListpack(bytes, at, first);
  const length = item.next - at;
  // Redis 8.8 and Valkey 9.1 dropped the leading zero byte that earlier versions write for a length of exactly 2^14 - 1 or 2^21 - 1.
  const isShortForm = backLengthBytes(length) > backLengthBytes(length - 1) && bytes.readUInt8(item.next) === 0x7f;
  return { value: item.value, next: item.next + backLengthBytes(length) - (isShortForm ? 1 : 0) };
}

/** Returns the size of an item's back-length as Redis 7 computes it. */
function backLengthBytes(length: number): number {
  return length < 1 << 7 ? 1 : length < (1 << 14) - 1 ? 2 : length < (1 << 21) - 1 ? 3 : 4;
}

/**
 * Decides the back-length of an item of exactly 2^14 - 1 or 2^21 - 1 bytes, that is, a string of 16,378 or 2,097,146. No
 * form suits all servers, and one that reads the other form crashes.
 */
export interface BackLengths {
  /** Whether to write the form of Redis 8.8 and Valkey 9.1. */
  readonly hasShortBackLengths?: boolean;
  /** Is called for each such item. */
  readonly onUnportable?: () => void;
}

/** Encodes a listpack, the inverse of `itemsOfListpack`. Integers are signed and have 64 bits. */
export function encodeListpack(items: readonly (Uint8Array | bigint)[], form: BackLengths = {}): Uint8Array {
  // The maximum count means that readers must count the items.
  const count = Math.min(items.length, 0xffff);
  const writer = new ByteWriter()
    .int32(0)
    .uint8(count)
    .uint8(count >> 8);
  for (const item of items) {
    const start = writer.length;
    if (typeof item !== 'bigint')
      (item.length < 0x40 ? writer.uint8(0x80 | item.length) : writer.uint8(0xf0).int32(item.length)).raw(item);
    else if (item >= 0n && item < 0x80n) writer.uint8(Number(item));
    else writer.uint8(0xf4).int64(item);
    const length = writer.length - start;
    const isUnportable = length === 2 ** 14 - 1 || length === 2 ** 21 - 1;
    if (isUnportable) form.onUnportable?.();
    const last = backLengthBytes(length) - (isUnportable && form.hasShortBackLengths === true ? 2 : 1);
    for (let i = last; i >= 0; i--) writer.uint8(((length >>> (7 * i)) & 0x7f) | (i < last ? 0x80 : 0));
  }
  const bytes = writer.uint8(END).finish();
  new DataView(bytes.buffer).setUint32(0, bytes.length, true);
  return bytes;
}

function readListpack(bytes: Buffer, at: number, first: number): Item {
  if (first < 0x80) return integer(first, at + 1);
  if (first < 0xc0) return text(bytes, at + 1, first & 0x3f);
  if (first < 0xe0) {
    const unsigned = ((first & 0x1f) << 8) | bytes.readUInt8(at + 1);
    return integer(unsigned < 1 << 12 ? unsigned : unsigned - (1 << 13), at + 2);
  }
  if (first < 0xf0) return text(bytes, at + 2, ((first & 0x0f) << 8) | bytes.readUInt8(at + 1));
  switch (first) {
    case 0xf0:
      return text(bytes, at + 5, bytes.readUInt32LE(at + 1));
    case 0xf1:
      return integer(bytes.readInt16LE(at + 1), at + 3);
    case 0xf2:
      return integer(bytes.readIntLE(at + 1, 3), at + 4);
    case 0xf3:
      return integer(bytes.readInt32LE(at + 1), at + 5);
    case 0xf4:
      return integer(bytes.readBigInt64LE(at + 1), at + 9);
    default:
      throw new MalformedList();
  }
}

function ziplistItem(bytes: Buffer, start: number): Item {
  const at = start + (bytes.readUInt8(start) < 0xfe ? 1 : 5);
  const first = bytes.readUInt8(at);
  if (first < 0x40) return text(bytes, at + 1, first);
  if (first < 0x80) return text(bytes, at + 2, bytes.readUInt16BE(at) & 0x3fff);
  switch (first) {
    case 0x80:
      return text(bytes, at + 5, bytes.readUInt32BE(at + 1));
    case 0xc0:
      return integer(bytes.readInt16LE(at + 1), at + 3);
    case 0xd0:
      return integer(bytes.readInt32LE(at + 1), at + 5);
    case 0xe0:
      return integer(bytes.readBigInt64LE(at + 1), at + 9);
    case 0xf0:
      return integer(bytes.readIntLE(at + 1, 3), at + 4);
    case 0xfe:
      return integer(bytes.readInt8(at + 1), at + 2);
    default:
      // The values 0 to 12 are part of the encoding byte.
      if (first > 0xf0 && first < 0xfe) return integer((first & 0x0f) - 1, at + 1);
      throw new MalformedList();
  }
}

function text(bytes: Buffer, at: number, length: number): Item {
  if (at + length > bytes.length) throw new MalformedList();
  return { value: bytes.subarray(at, at + length), next: at + length };
}

function integer(value: number | bigint, next: number): Item {
  return { value: Buffer.from(String(value)), next };
}
