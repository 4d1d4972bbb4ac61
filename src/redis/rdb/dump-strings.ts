/**
 * Encodes and decodes the primitives of dumps (dump-format.ts):
 *
 *   string := length bytes | 0xC0 int8 | 0xC1 int16 | 0xC2 int32 | 0xC3 compressed-length length compressed   (the last: LZF)
 *   length := 00xxxxxx | 01xxxxxx xxxxxxxx | 0x80 uint32 | 0x81 uint64                                           (big-endian)
 */
import { finished, type Paced } from '../../base/paced.js';
import type { Scratch } from '../scratch/scratch.js';
import { parseDouble } from '../resp/doubles.js';
import { MalformedList, type itemsOfListpack } from './packed-lists.js';
import { RdbWriter } from './rdb-writer.js';

/** Reports an invalid dump. The message is sent to the client. */
export class DumpError extends Error {}

export const badFormat = (): DumpError => new DumpError('ERR Bad data format');

/** The size of a piece: a few milliseconds of work. */
const DECOMPRESSED_CHUNK_BYTES = 256 * 1024;

/** The longest LZF back-reference has 3 bytes and stands for 264. */
const MAX_EXPANSION = 88;
/** How far back an LZF back-reference reaches. */
const HISTORY_BYTES = 8 * 1024;
/** The most bytes that one LZF control byte consumes with its operands, and produces. */
const [MAX_STEP_INPUT, MAX_STEP_OUTPUT] = [33, 264];
/** A reader of a temporary file reads at least this much at a time. */
const WINDOW_BYTES = 64 * 1024;
/** The size of the longest length. */
const MAX_LENGTH_BYTES = 9;
const COMPRESSED = 0xc3;

export const INFINITE_SCORES: ReadonlyMap<number, number> = new Map([
  [254, Infinity],
  [255, -Infinity],
]);

export function parseScore(text: Uint8Array): number {
  const score = parseDouble(Buffer.from(text).toString('latin1'));
  if (score === undefined) throw badFormat();
  return score;
}

export function decodePackedList(list: Uint8Array, itemsOf: typeof itemsOfListpack): readonly Uint8Array[] {
  try {
    return itemsOf(Buffer.from(list.buffer, list.byteOffset, list.length));
  } catch (error) {
    throw error instanceof MalformedList ? badFormat() : error;
  }
}

/** Reads consecutive strings, whose total decompressed size is limited to `maxBytes`. */
export class DumpReader {
  /** All input, or the part of `file` that begins at `base`. */
  private bytes: Buffer;
  private base = 0;
  private readonly file: Scratch | undefined;
  private readonly maxBytes: number;
  private at = 0;
  private decompressedBytes = 0;

  constructor(input: Buffer | Scratch, maxBytes: number) {
    this.maxBytes = maxBytes;
    this.bytes = Buffer.isBuffer(input) ? input : input.read(0, 0);
    this.file = Buffer.isBuffer(input) ? undefined : input;
  }

  length(): number {
    this.readAhead(MAX_LENGTH_BYTES);
    const { length, next } = readLength(this.bytes, this.at);
    this.at = next;
    return length;
  }

  /** Reads a length with its full 64 bits. */
  longLength(): bigint {
    return this.peek() === 0x81 ? this.take(9).readBigUInt64BE(1) : BigInt(this.length());
  }

  string(): Uint8Array {
    const first = this.peek();
    if (first === COMPRESSED) return finished(this.stringPaced());
    const width = INTEGER_BYTES.get(first);
    return width === undefined ? this.take(this.length()) : Buffer.from(`${this.take(1 + width).readIntLE(1, width)}`);
  }

  *stringPaced(): Paced<Uint8Array> {
    if (this.peek() !== COMPRESSED) return this.string();
    const { length, parts } = this.stringInParts();
    let result: Uint8Array | undefined;
    let at = 0;
    for (const part of parts) {
      if (at > 0) yield;
      if (part.length === length) result = part;
      else (result ??= new Uint8Array(length)).set(part, at);
      at += part.length;
    }
    return result ?? new Uint8Array(0);
  }

  /** Begins to read a string. Its parts must be consumed before anything else is read, and stay valid. */
  stringInParts(): { readonly length: number; readonly parts: Iterable<Uint8Array> } {
    const first = this.peek();
    if (INTEGER_BYTES.has(first)) {
      const digits = this.string();
      return { length: digits.length, parts: [digits] };
    }
    if (first !== COMPRESSED) {
      const length = this.length();
      return { length, parts: this.takeInParts(length) };
    }
    this.at++;
    const compressedBytes = this.length();
    const length = this.length();
    this.decompressedBytes += length;
    if (this.decompressedBytes > this.maxBytes) throw new DumpError(`ERR a value has at most ${this.maxBytes} bytes`);
    if (compressedBytes > this.remaining || length > MAX_EXPANSION * compressedBytes) throw badFormat();
    return { length, parts: this.decompress(compressedBytes, length) };
  }

  textScore(): number {
    const [sign = 0] = this.take(1);
    return INFINITE_SCORES.get(sign) ?? parseScore(this.take(sign));
  }

  double(): number {
    const score = this.take(8).readDoubleLE();
    if (Number.isNaN(score)) throw badFormat();
    return score;
  }

  get isAtEnd(): boolean {
    return this.remaining === 0;
  }

  expectEnd(): void {
    if (!this.isAtEnd) throw badFormat();
  }

  take(length: number): Buffer {
    if (length > this.remaining) throw badFormat();
    this.readAhead(length);
    return this.bytes.subarray(this.at, (this.at += length));
  }

  /** The number of bytes that have not been read. */
  get remaining(): number {
    return (this.file ?? this.bytes).length - this.base - this.at;
  }

  private peek(): number {
    this.readAhead(1);
    return this.bytes[this.at] ?? 0;
  }

  /** Makes `bytes` hold the next `count` bytes, as far as there are any. */
  private readAhead(count: number): void {
    if (this.file === undefined || this.at + count <= this.bytes.length) return;
    this.base += this.at;
    this.at = 0;
    this.bytes = this.file.read(this.base, Math.max(count, WINDOW_BYTES));
  }

  private *takeInParts(length: number): Generator<Uint8Array, void> {
    const step = this.file === undefined ? length : DECOMPRESSED_CHUNK_BYTES;
    for (let left = length; left > 0; left -= step) yield this.take(Math.min(left, step));
  }

  /** Decompresses LZF. Each part is written behind a copy of the history that it may refer to. */
  private *decompress(compressedBytes: number, length: number): Generator<Uint8Array, void> {
    let history: Uint8Array = new Uint8Array(0);
    for (let [compressedLeft, left] = [compressedBytes, length]; compressedLeft > 0 || left > 0;) {
      const wanted = Math.min(compressedLeft, DECOMPRESSED_CHUNK_BYTES + MAX_STEP_INPUT);
      this.readAhead(wanted);
      const input = this.bytes.subarray(this.at, this.at + wanted);
      const output = new Uint8Array(history.length + Math.min(left, DECOMPRESSED_CHUNK_BYTES + MAX_STEP_OUTPUT));
      output.set(history);
      const cursor = { from: 0, to: history.length };
      if (!tryDecompress(cursor, input, input.length, output, 0, output.length) || cursor.from === 0) throw badFormat();
      const { from: read, to: end } = cursor;
      this.at += read;
      compressedLeft -= read;
      left -= end - history.length;
      yield output.subarray(history.length, end);
      history = output.subarray(Math.max(0, end - HISTORY_BYTES), end);
    }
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

/** Decompresses a whole LZF string, and returns whether it is valid and fills exactly the given range of `output`. */
export function decompressInto(
  input: Uint8Array,
  from: number,
  end: number,
  output: Uint8Array,
  start: number,
  outputEnd: number,
): boolean {
  const cursor = CURSOR;
  cursor.from = from;
  cursor.to = start;
  return tryDecompress(cursor, input, end, output, start, outputEnd) && cursor.from === end && cursor.to === outputEnd;
}

/** The offsets in the input and the output. */
const CURSOR = { from: 0, to: 0 };

/**
 * Decompresses LZF until a piece has been read or written, and advances the cursor. Returns false if the input is invalid. A
 * control byte n below 32 is followed by n + 1 literal bytes, and any other begins a back-reference.
 */
function tryDecompress(
  cursor: typeof CURSOR,
  input: Uint8Array,
  inputEnd: number,
  output: Uint8Array,
  outputStart: number,
  outputEnd: number,
): boolean {
  let { from, to } = cursor;
  const lastFrom = Math.min(inputEnd, from + DECOMPRESSED_CHUNK_BYTES);
  const lastTo = to + DECOMPRESSED_CHUNK_BYTES;
  while (from < lastFrom && to < lastTo) {
    const control = input[from++] ?? 0;
    if (control < 32) {
      const count = control + 1;
      if (from + count > inputEnd || to + count > outputEnd) return false;
      // A view would cost more than copying these few bytes.
      for (const stop = to + count; to < stop;) output[to++] = input[from++] ?? 0;
      continue;
    }
    const long = control >> 5 === 7 ? (input[from++] ?? 0) : 0;
    const count = (control >> 5) + long + 2;
    let source = to - ((control & 0x1f) << 8) - (input[from++] ?? 0) - 1;
    if (source < outputStart || to + count > outputEnd || from > inputEnd) return false;
    // The copy is bytewise, because source and destination may overlap.
    for (const stop = to + count; to < stop;) output[to++] = output[source++] ?? 0;
  }
  cursor.from = from;
  cursor.to = to;
  return true;
}
