/**
 * Reads the keys of an RDB file that hold short strings, which are most of a cache's keys, without an object for each. It
 * stops at anything else, including damage, which read-rdb.ts then handles.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { StringRanges } from '../../protocol/codecs/request-codec.js';
import { DATABASES, markOf } from '../../protocol/databases.js';
import { decompressInto, INTEGER_BYTES } from './dump-strings.js';
import { OPCODE, TYPE } from './rdb-types.js';

const MAX_KEY_BYTES = 1024;
/** The space before a decoded key, for the mark of its database. */
const MARK_BYTES = markOf(1).length;
const COMPRESSED = 0xc3;
const [MINUS, ZERO] = [0x2d, 0x30];
/** The upper 32 bits of an expiry time that a record can hold. */
const MAX_HIGH_WORD = 0xffff;

/** A key with its value. Its bytes are valid only during the call that receives it. */
export interface ShortString extends StringRanges {
  readonly database: number;
  /** Infinity if the key does not expire. */
  readonly expiresAtMs: number;
  /** Changes the key to the store's form for a database. Call it at most once. */
  moveTo(database: number): void;
}

/** Returns false to have the key yielded as an entry instead. */
export type OnShortString = (string: ShortString) => boolean;

export class ShortStrings implements ShortString {
  database = 0;
  expiresAtMs = Infinity;
  keyBytes = EMPTY_BYTES;
  keyStart = 0;
  keyEnd = 0;
  valueBytes = EMPTY_BYTES;
  valueStart = 0;
  valueEnd = 0;
  private readonly onString: OnShortString;
  private readonly decodedKey = new Uint8Array(MARK_BYTES + MAX_KEY_BYTES);
  private readonly decodedValue = new Uint8Array(LIMITS.maxCompressedBytes);
  private input = EMPTY_BYTES;
  private at = 0;

  constructor(onString: OnShortString) {
    this.onString = onString;
  }

  /** Passes on the keys at the start of `bytes`, and returns how many bytes those take. */
  scan(bytes: Buffer, database: number): number {
    if (database >= DATABASES) return 0;
    // A view of a Buffer costs more than one of a plain array.
    this.input = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    this.database = database;
    let end = (this.at = 0);
    while (this.tryReadKey(bytes) && this.onString(this)) end = this.at;
    this.input = this.keyBytes = this.valueBytes = EMPTY_BYTES;
    return end;
  }

  moveTo(database: number): void {
    if (database === 0) return;
    const { decodedKey, keyBytes, keyStart, keyEnd } = this;
    const mark = markOf(database);
    for (let i = keyStart; i < keyEnd; i++) decodedKey[MARK_BYTES + i - keyStart] = keyBytes[i]!;
    decodedKey.set(mark, MARK_BYTES - mark.length);
    this.keyBytes = decodedKey;
    this.keyStart = MARK_BYTES - mark.length;
    this.keyEnd = MARK_BYTES + keyEnd - keyStart;
  }

  private tryReadKey(bytes: Buffer): boolean {
    const { input } = this;
    this.expiresAtMs = Infinity;
    if (input[this.at] === OPCODE.expiryMs) {
      if (this.at + 9 > input.length || bytes.readUInt32LE(this.at + 5) > MAX_HIGH_WORD) return false;
      this.expiresAtMs = bytes.readUIntLE(this.at + 1, 6);
      this.at += 9;
    }
    if (input[this.at] === OPCODE.frequency) this.at += 2;
    else if (input[this.at] === OPCODE.idle && (this.at++, this.readLength()) < 0) return false;
    if (input[this.at++] !== TYPE.string || !this.tryReadString(bytes, this.decodedKey, MARK_BYTES)) return false;
    this.keyBytes = this.valueBytes;
    this.keyStart = this.valueStart;
    this.keyEnd = this.valueEnd;
    return this.keyEnd > this.keyStart && this.tryReadString(bytes, this.decodedValue, 0);
  }

  /** Makes the next string the value. It must fit `decoded` from `start` on, and is stored there if it is encoded. */
  private tryReadString(bytes: Buffer, decoded: Uint8Array, start: number): boolean {
    const { input } = this;
    const first = input[this.at] ?? 0;
    const width = first >= 0xc0 ? INTEGER_BYTES.get(first) : undefined;
    if (width !== undefined) {
      if ((this.at += 1 + width) > input.length) return false;
      return this.found(decoded, start, writeDigits(decoded, start, bytes.readIntLE(this.at - width, width)));
    }
    if (first === COMPRESSED) this.at++;
    const storedBytes = this.readLength();
    const length = first === COMPRESSED ? this.readLength() : storedBytes;
    const from = this.at;
    if (storedBytes < 0 || length < 0 || start + length > decoded.length || from + storedBytes > input.length)
      return false;
    this.at += storedBytes;
    if (first !== COMPRESSED) return this.found(input, from, this.at);
    return (
      decompressInto(input, from, this.at, decoded, start, start + length) && this.found(decoded, start, start + length)
    );
  }

  private found(bytes: Uint8Array, start: number, end: number): true {
    this.valueBytes = bytes;
    this.valueStart = start;
    this.valueEnd = end;
    return true;
  }

  /** Returns -1 for a length that has not arrived, or has more than 32 bits. */
  private readLength(): number {
    const { input, at } = this;
    const first = input[at] ?? 0xff;
    this.at += first < 0x40 ? 1 : first < 0x80 ? 2 : 5;
    if (first > 0x80 || this.at > input.length) return -1;
    let length = first & 0x3f;
    for (let i = at + 1; i < this.at; i++) length = 256 * length + input[i]!;
    return length;
  }
}

/** Writes an integer in decimal, and returns the offset after it. */
function writeDigits(target: Uint8Array, start: number, integer: number): number {
  let end = start + 1;
  if (integer < 0) target[end++ - 1] = MINUS;
  for (let rest = Math.abs(integer); rest >= 10; rest = Math.floor(rest / 10)) end++;
  for (let at = end - 1, rest = Math.abs(integer); at >= start + Number(integer < 0); rest = Math.floor(rest / 10))
    target[at--] = ZERO + (rest % 10);
  return end;
}
