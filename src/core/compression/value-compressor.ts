/**
 * This module compresses values that have much in common with others. The stored form is:
 *
 *   compressed := number of the dictionary, length of the value   (varints)   block
 *
 * The dictionary determines the format of the block: Zstandard (zstandard.ts) from cluster version 10 on, and LZ4
 * (lz4-block.ts) before, which is only read. Reading needs every dictionary that some value is compressed with;
 * docs/internals/dictionaries.md (I20 to I22) specifies when a node may drop one.
 */
import { assert } from '../../base/assert.js';
import { ByteSlab } from '../../base/bytes.js';
import { skipVarint, writeVarint, varintBytes } from '../../base/varint.js';
import { isWorthCompressing, MAX_RATIO } from './compressibility.js';
import { readLz4Block } from '../old-formats/lz4-block.js';
import { UndecodableValue } from './undecodable-value.js';
import { blockOf, frameOf, MAX_BLOCK_CONTENT_BYTES, type Zstandard } from './zstandard.js';

/** A dictionary with its number, which is never reused. */
export interface NumberedDictionary {
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly isZstandard: boolean;
}

/** Bytes that are decompressed only when they are needed. */
export interface CompressedPart {
  /** The uncompressed length. */
  readonly length: number;
  /** Returns the uncompressed bytes in `target`, which must have their length, or in memory that the caller owns. */
  decompress(target?: Uint8Array): Uint8Array;
}

/** The allocator for compressed values, which are soon copied to a log or a segment. */
const SLAB = new ByteSlab();

export class ValueCompressor {
  /** Called before that error is thrown. */
  onUndecodable: ((error: UndecodableValue) => void) | undefined;
  private readonly zstandard: Zstandard | undefined;
  private readonly dictionaries = new Map<number, NumberedDictionary>();
  private open: NumberedDictionary | undefined;

  /** @param zstandard It may be omitted if there will be no Zstandard dictionary. */
  constructor(zstandard?: Zstandard) {
    this.zstandard = zstandard;
  }

  /** The number of the dictionary that values are currently compressed with, or 0 if there is none. */
  get number(): number {
    return this.open?.number ?? 0;
  }

  /** All dictionaries that values may be compressed with, in ascending order of number. */
  get known(): readonly NumberedDictionary[] {
    return [...this.dictionaries.values()].sort((a, b) => a.number - b.number);
  }

  /**
   * Adds these dictionaries to the known ones.
   * @param open The number of the dictionary to compress with, or 0 for none. An LZ4 dictionary counts as none.
   */
  take(dictionaries: readonly NumberedDictionary[], open: number): void {
    for (const dictionary of dictionaries)
      if (!this.dictionaries.has(dictionary.number)) this.dictionaries.set(dictionary.number, dictionary);
    const dictionary = this.dictionaries.get(open);
    this.open = dictionary?.isZstandard === true ? dictionary : undefined;
  }

  /**
   * Drops all other dictionaries. The caller guarantees that nothing that will be read here is compressed with them.
   */
  retainOnly(numbers: ReadonlySet<number>): void {
    for (const { number, bytes } of this.dictionaries.values()) {
      if (numbers.has(number)) continue;
      this.dictionaries.delete(number);
      this.zstandard?.forget(bytes);
    }
  }

  /**
   * Returns the compressed value, which the caller owns, or undefined if the value is better left uncompressed.
   * @param maxBytes The maximum compressed size, which is what fits in a record.
   */
  compress(value: Uint8Array, maxBytes: number): Uint8Array | undefined {
    const { open } = this;
    if (open === undefined || !isWorthCompressing(value)) return undefined;
    const frame = this.library.compress(open.bytes, value);
    const block = frame && blockOf(frame);
    if (block === undefined) return undefined;
    const bytes = varintBytes(open.number) + varintBytes(value.length) + block.length;
    if (bytes > Math.min(maxBytes, value.length * MAX_RATIO)) return undefined;
    const compressed = SLAB.take(bytes);
    compressed.set(block, writeVarint(compressed, writeVarint(compressed, 0, open.number), value.length));
    return compressed;
  }

  /**
   * Decompresses the value in `bytes` from `start` to `end` into memory that the caller owns. For a short-lived value,
   * pass a `slab` to allocate from. Throws UndecodableValue on invalid input, and allocates at most 64 KiB for it.
   */
  decompress(bytes: Uint8Array, start: number, end: number, slab?: Pick<ByteSlab, 'take'>): Uint8Array<ArrayBuffer> {
    const dictionary = this.dictionaryAt(bytes, start);
    const length = uncompressedLength(bytes, start);
    return this.decompressWith(dictionary, bytes, start, end, slab?.take(length) ?? new Uint8Array(length));
  }

  /** Defers `decompress`. The bytes must not change meanwhile, but their dictionary may be dropped. */
  decompressLater(bytes: Uint8Array, start: number, end: number): CompressedPart {
    const dictionary = this.dictionaryAt(bytes, start);
    const length = uncompressedLength(bytes, start);
    return {
      length,
      decompress: (target = new Uint8Array(length)) => this.decompressWith(dictionary, bytes, start, end, target),
    };
  }

  private get library(): Zstandard {
    assert(this.zstandard !== undefined, 'a compressor with Zstandard dictionaries has the library');
    return this.zstandard;
  }

  private dictionaryAt(bytes: Uint8Array, start: number): NumberedDictionary {
    const number = dictionaryOf(bytes, start);
    const dictionary = this.dictionaries.get(number);
    if (dictionary !== undefined) return dictionary;
    throw this.undecodable(`dictionary ${number} is missing`);
  }

  private undecodable(reason: string): UndecodableValue {
    const error = new UndecodableValue(
      `a stored value cannot be decompressed, because ${reason}; delete or overwrite its key`,
    );
    this.onUndecodable?.(error);
    return error;
  }

  private decompressWith<Target extends Uint8Array>(
    dictionary: NumberedDictionary,
    bytes: Uint8Array,
    start: number,
    end: number,
    value: Target,
  ): Target {
    const { length } = value;
    const from = skipVarint(bytes, skipVarint(bytes, start));
    const isValid =
      length > 0 &&
      (dictionary.isZstandard
        ? end - from < length &&
          this.library.decompress(dictionary.bytes, frameOf(bytes.subarray(from, end), length), value)
        : readLz4Block(bytes, from, end, dictionary.bytes, value));
    if (!isValid) throw this.undecodable(`it does not match dictionary ${dictionary.number}`);
    return value;
  }
}

/** Returns the dictionary number of the compressed value at `start`. */
export function dictionaryOf(bytes: Uint8Array, start: number): number {
  return readVarint(bytes, start);
}

/** Returns the uncompressed length of the value at `start`, or 0 if that is invalid. Decompressing it then fails. */
export function uncompressedLength(bytes: Uint8Array, start: number): number {
  const length = readVarint(bytes, skipVarint(bytes, start));
  return length > MAX_BLOCK_CONTENT_BYTES ? 0 : length;
}

/** Returns 0, which is no valid dictionary number or length, if the varint is too long. */
function readVarint(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let shift = 0; shift < 28; shift += 7) {
    const byte = bytes[at++] ?? 0;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  return 0;
}
