/**
 * This module compresses values that have much in common with others. The stored form is:
 *
 *   packed := number of the dictionary, length of the value   (varints)   block (lz-block.ts)
 *
 * A value that would gain little stays uncompressed. Reading needs every dictionary that some value is compressed with;
 * docs/internals/replication.md (I20 to I22) specifies when a node may drop one.
 */
import { InvariantViolation } from '../../base/assert.js';
import { MalformedBytes } from '../../base/byte-reader.js';
import { maxBlockBytes, PreparedDictionary, readBlock, writeBlock } from './lz-block.js';

/** The minimum length to compress. For shorter values the gain is negligible next to the record overhead. */
const MIN_BYTES = 64;
/** The maximum length to compress. Longer values would delay other requests. */
export const MAX_COMPRESSIBLE_BYTES = 64 * 1024;
/** A value stays uncompressed if its compressed form exceeds this share of its length. */
const MAX_RATIO = 0.9;
const HEADER_BYTES = 8;

/** A dictionary with its number, which is never reused. */
export interface NumberedDictionary {
  readonly number: number;
  readonly bytes: Uint8Array;
}

export class ValueCompressor {
  private readonly dictionaries = new Map<number, PreparedDictionary>();
  private openNumber = 0;
  private scratch = new Uint8Array(4096);

  /** The number of the dictionary that values are currently compressed with, or 0 if there is none. */
  get number(): number {
    return this.openNumber;
  }

  /** All dictionaries that values may be compressed with. */
  get known(): readonly NumberedDictionary[] {
    return [...this.dictionaries].map(([number, { bytes }]) => ({ number, bytes }));
  }

  /** Whether there are closed dictionaries, which some values may still be compressed with. */
  get hasClosed(): boolean {
    return this.dictionaries.size > (this.openNumber === 0 ? 0 : 1);
  }

  /**
   * Adds these dictionaries to the known ones.
   * @param open The number of the dictionary to compress with, or 0 for none.
   */
  take(dictionaries: readonly NumberedDictionary[], open: number): void {
    for (const { number, bytes } of dictionaries) {
      if (!this.dictionaries.has(number)) this.dictionaries.set(number, new PreparedDictionary(bytes));
    }
    this.openNumber = open;
  }

  /**
   * Drops all other dictionaries. The caller guarantees that nothing that will be read here is compressed with them.
   */
  retainOnly(numbers: ReadonlySet<number>): void {
    for (const number of this.dictionaries.keys()) if (!numbers.has(number)) this.dictionaries.delete(number);
  }

  /**
   * Returns the compressed value in its own memory, or undefined if the value is better left uncompressed.
   * @param maxBytes The maximum compressed size, which is what fits in a record.
   */
  compress(value: Uint8Array, maxBytes: number): Uint8Array | undefined {
    const dictionary = this.dictionaries.get(this.openNumber);
    const { length } = value;
    if (dictionary === undefined || !isWorthCompressing(length) || isAlreadyCompressed(value)) return undefined;
    const max = HEADER_BYTES + maxBlockBytes(length);
    if (this.scratch.length < max) this.scratch = new Uint8Array(2 * max);
    const { scratch } = this;
    const end = writeBlock(
      value,
      dictionary,
      scratch,
      writeVarint(scratch, writeVarint(scratch, 0, this.openNumber), length),
    );
    return end > Math.min(maxBytes, length * MAX_RATIO) ? undefined : scratch.slice(0, end);
  }

  /**
   * Decompresses the value in `bytes` from `start` to `end` into its own memory. Throws MalformedBytes on invalid
   * input.
   */
  decompress(bytes: Uint8Array, start: number, end: number): Uint8Array<ArrayBuffer> {
    const dictionary = this.dictionaries.get(readVarint(bytes, start));
    if (dictionary === undefined) {
      throw new InvariantViolation(`dictionary ${readVarint(bytes, start)} exists while values are compressed with it`);
    }
    const value = new Uint8Array(compressedLength(bytes, start));
    readBlock(bytes, skipVarint(bytes, skipVarint(bytes, start)), end, dictionary, value);
    return value;
  }
}

/** Returns whether a value is worth compressing, judging by its length alone. */
export function isWorthCompressing(valueBytes: number): boolean {
  return valueBytes >= MIN_BYTES && valueBytes <= MAX_COMPRESSIBLE_BYTES;
}

/** Returns the dictionary number of the compressed value at `start`. */
export function dictionaryOf(bytes: Uint8Array, start: number): number {
  return readVarint(bytes, start);
}

/**
 * Returns the uncompressed length of the value at `start`. Throws MalformedBytes if it exceeds the maximum that is ever
 * compressed.
 */
export function compressedLength(bytes: Uint8Array, start: number): number {
  const length = readVarint(bytes, skipVarint(bytes, start));
  if (length > MAX_COMPRESSIBLE_BYTES) throw new MalformedBytes(`a compressed value of ${length} bytes`);
  return length;
}

/** The magic numbers of already compressed formats: gzip, zlib, zstd, LZ4, PNG, JPEG, ZIP, GIF, WebP and other RIFF. */
const COMPRESSED_MAGICS: readonly (readonly number[])[] = [
  [0x1f, 0x8b],
  [0x78, 0x01],
  [0x78, 0x5e],
  [0x78, 0x9c],
  [0x78, 0xda],
  [0x28, 0xb5, 0x2f, 0xfd],
  [0x04, 0x22, 0x4d, 0x18],
  [0x89, 0x50, 0x4e, 0x47],
  [0xff, 0xd8, 0xff],
  [0x50, 0x4b, 0x03, 0x04],
  [0x47, 0x49, 0x46, 0x38],
  [0x52, 0x49, 0x46, 0x46],
];

function isAlreadyCompressed(value: Uint8Array): boolean {
  const first = value[0];
  return COMPRESSED_MAGICS.some((magic) => magic[0] === first && magic.every((byte, i) => value[i] === byte));
}

function writeVarint(target: Uint8Array, at: number, value: number): number {
  let rest = value;
  for (; rest >= 0x80; rest >>>= 7) target[at++] = (rest & 0x7f) | 0x80;
  target[at++] = rest;
  return at;
}

function readVarint(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let shift = 0; shift < 28; shift += 7) {
    const byte = bytes[at++] ?? 0;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  throw new MalformedBytes('a compressed value has an invalid number');
}

function skipVarint(bytes: Uint8Array, at: number): number {
  while ((bytes[at] ?? 0) >= 0x80) at++;
  return at + 1;
}
