/**
 * Encodes and decodes the primitives of dumps (dump-format.ts):
 *
 *   string := length bytes | 0xC0 int8 | 0xC1 int16 | 0xC2 int32 | 0xC3 compressed-length length compressed   (the last: LZF)
 *   length := 00xxxxxx | 01xxxxxx xxxxxxxx | 0x80 uint32 | 0x81 uint64                                           (big-endian)
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { finished } from '../../base/paced.js';
import { parseDouble } from '../resp/doubles.js';
import { BrokenList, type itemsOfListpack } from './packed-lists.js';
import { RdbWriter } from './rdb-writer.js';

/** Reports an invalid dump. The message is sent to the client. */
export class DumpError extends Error {}

export const badFormat = (): DumpError => new DumpError('ERR Bad data format');

/** The size of a piece: a few milliseconds of work. */
const UNPACKED_BYTES_A_PIECE = 256 * 1024;

/** The longest LZF back-reference has 3 bytes and stands for 264. */
const MAX_EXPANSION = 88;

export const INFINITE_SCORES: ReadonlyMap<number, number> = new Map([
  [254, Infinity],
  [255, -Infinity],
]);

export function scoreIn(text: Uint8Array): number {
  const score = parseDouble(Buffer.from(text).toString('latin1'));
  if (score === undefined) throw badFormat();
  return score;
}

export function inList(list: Uint8Array, itemsOf: typeof itemsOfListpack): readonly Uint8Array[] {
  try {
    return itemsOf(Buffer.from(list.buffer, list.byteOffset, list.length));
  } catch (error) {
    throw error instanceof BrokenList ? badFormat() : error;
  }
}

interface Packed {
  readonly input: Buffer;
  /** The uncompressed length. */
  readonly length: number;
}

/** Reads consecutive strings, whose total decompressed size is limited to `mostBytes`. */
export class DumpReader {
  private readonly bytes: Buffer;
  private readonly mostBytes: number;
  private at = 0;
  private unpackedBytes = 0;

  constructor(bytes: Buffer, mostBytes: number) {
    this.mostBytes = mostBytes;
    this.bytes = bytes;
  }

  length(): number {
    const { length, next } = readLength(this.bytes, this.at);
    this.at = next;
    return length;
  }

  /** Reads a length with its full 64 bits. */
  longLength(): bigint {
    return this.bytes[this.at] === 0x81 ? this.take(9).readBigUInt64BE(1) : BigInt(this.length());
  }

  string(): Uint8Array {
    const string = this.next();
    return string instanceof Uint8Array ? string : finished(unpack(string));
  }

  next(): Uint8Array | Packed {
    const { bytes, at } = this;
    const first = bytes[at] ?? 0;
    const width = INTEGER_BYTES.get(first);
    if (width !== undefined) {
      if (at + 1 + width > bytes.length) throw badFormat();
      this.at += 1 + width;
      return Buffer.from(String(bytes.readIntLE(at + 1, width)));
    }
    if (first === 0xc3) {
      this.at++;
      const packedBytes = this.length();
      const length = this.length();
      this.unpackedBytes += length;
      if (this.unpackedBytes > this.mostBytes) throw new DumpError(`ERR a value has at most ${this.mostBytes} bytes`);
      return { input: this.take(packedBytes), length };
    }
    return this.take(this.length());
  }

  scoreInText(): number {
    const [sign = 0] = this.take(1);
    return INFINITE_SCORES.get(sign) ?? scoreIn(this.take(sign));
  }

  double(): number {
    const score = this.take(8).readDoubleLE();
    if (Number.isNaN(score)) throw badFormat();
    return score;
  }

  /** Reads a string that must end the input. */
  last(): Uint8Array {
    const string = this.string();
    this.mustEnd();
    return string;
  }

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  mustEnd(): void {
    if (!this.isAtEnd) throw badFormat();
  }

  take(length: number): Buffer {
    const end = this.at + length;
    if (end > this.bytes.length) throw badFormat();
    const taken = this.bytes.subarray(this.at, end);
    this.at = end;
    return taken;
  }
}

export const INTEGER_BYTES: ReadonlyMap<number, number> = new Map([
  [0xc0, 1],
  [0xc1, 2],
  [0xc2, 4],
]);

export function lengthBytes(length: number): Uint8Array {
  return new RdbWriter(0).count(length).finish();
}

/** Returns the size of a length, given its first byte, or Infinity if no length begins with it. */
export const lengthWidth = (first: number): number =>
  first >> 6 === 0 ? 1 : first >> 6 === 1 ? 2 : first === 0x80 ? 5 : first === 0x81 ? 9 : Infinity;

export function readLength(bytes: Buffer, at: number): { readonly length: number; readonly next: number } {
  const first = bytes[at] ?? 0xff;
  const width = lengthWidth(first);
  if (at + width > bytes.length) throw badFormat();
  const length =
    width === 1
      ? first
      : width === 2
        ? bytes.readUInt16BE(at) & 0x3fff
        : width === 5
          ? bytes.readUInt32BE(at + 1)
          : Number(bytes.readBigUInt64BE(at + 1));
  return { length, next: at + width };
}

/**
 * Decompresses LZF. A control byte n below 32 is followed by n + 1 literal bytes, and any other begins a
 * back-reference.
 */
export function* unpack({ input, length }: Packed): Generator<undefined, Uint8Array, undefined> {
  if (length > MAX_EXPANSION * input.length) throw badFormat();
  const output = length === 0 ? EMPTY_BYTES : new Uint8Array(length);
  let to = 0;
  let pieceEnd = UNPACKED_BYTES_A_PIECE;
  for (let from = 0; from < input.length;) {
    if (to >= pieceEnd) {
      pieceEnd += UNPACKED_BYTES_A_PIECE;
      yield;
    }
    const control = input[from++] ?? 0;
    if (control < 32) {
      const count = control + 1;
      if (from + count > input.length || to + count > output.length) throw badFormat();
      output.set(input.subarray(from, from + count), to);
      from += count;
      to += count;
      continue;
    }
    const long = control >> 5 === 7 ? (input[from++] ?? 0) : 0;
    const count = (control >> 5) + long + 2;
    let source = to - ((control & 0x1f) << 8) - (input[from++] ?? 0) - 1;
    if (source < 0 || to + count > output.length || from > input.length) throw badFormat();
    // Byte by byte: it may reach into what it writes itself.
    for (const stop = to + count; to < stop;) output[to++] = output[source++] ?? 0;
  }
  if (to !== output.length) throw badFormat();
  return output;
}
