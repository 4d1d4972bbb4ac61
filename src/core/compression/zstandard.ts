/**
 * This module defines the interface to the Zstandard library (platform/system/zstandard.ts), and converts between its
 * frames (RFC 8878) and the bare blocks that records hold. A value fits in one block, and its record already has its
 * length and dictionary, so the 10 to 14 bytes of a frame's headers are not stored.
 *
 * The format specifies what a block decompresses to, but not how a value is compressed. Only one node may therefore
 * compress a value, and the others copy its result (I69).
 */

/** The library caches prepared dictionaries by the identity of their bytes, which must never change. */
export interface Zstandard {
  /** Returns a frame, which is borrowed until the next call, or undefined if the dictionary is invalid. */
  compress(dictionary: Uint8Array, value: Uint8Array): Uint8Array | undefined;
  /** Returns false unless `frame` is valid and fills `target` exactly. It never writes beyond `target`. */
  decompress(dictionary: Uint8Array, frame: Uint8Array, target: Uint8Array): boolean;
  /** Frees the prepared forms of a dictionary. It is prepared again if it is used afterwards. */
  forget(dictionary: Uint8Array): void;
  /**
   * Returns a dictionary with this content, and with entropy tables that suit the samples. If the library cannot compute
   * them, it returns the content, which is a valid dictionary too.
   */
  addEntropyTables(content: Uint8Array, samples: readonly Uint8Array[]): Uint8Array;
}

/** The maximum length of a value that is compressed as one block. */
export const MAX_BLOCK_CONTENT_BYTES = 64 * 1024;

const MAGIC = [0x28, 0xb5, 0x2f, 0xfd];
const SINGLE_SEGMENT = 0x20;
const FOUR_BYTE_CONTENT_SIZE = 0x80;
const BLOCK_HEADER_BYTES = 3;
/** The lowest bits of the header of a block that is compressed and ends its frame. */
const LAST_COMPRESSED_BLOCK = 0b101;
const HEADERS_BYTES = MAGIC.length + 1 + 4 + BLOCK_HEADER_BYTES;

/** Returns a view of the only block of a frame, or undefined if the library has left the value uncompressed. */
export function blockOf(frame: Uint8Array): Uint8Array | undefined {
  const descriptor = frame[MAGIC.length]!;
  const dictionaryIdBytes = (1 << (descriptor & 3)) >> 1;
  const contentSizeBytes = descriptor >> 6 === 0 ? 0 : 1 << (descriptor >> 6);
  // A single segment has no window descriptor, and instead at least one byte of content size.
  const otherBytes = (descriptor & SINGLE_SEGMENT) === 0 || contentSizeBytes === 0 ? 1 : 0;
  const at = MAGIC.length + 1 + dictionaryIdBytes + contentSizeBytes + otherBytes;
  return (frame[at]! & 7) === LAST_COMPRESSED_BLOCK ? frame.subarray(at + BLOCK_HEADER_BYTES) : undefined;
}

const FRAME = new Uint8Array(HEADERS_BYTES + MAX_BLOCK_CONTENT_BYTES);
const FRAME_VIEW = new DataView(FRAME.buffer);
FRAME.set([...MAGIC, SINGLE_SEGMENT | FOUR_BYTE_CONTENT_SIZE]);

/** Returns the frame around a block of at most MAX_BLOCK_CONTENT_BYTES. It is borrowed until the next call. */
export function frameOf(block: Uint8Array, contentBytes: number): Uint8Array {
  FRAME_VIEW.setUint32(MAGIC.length + 1, contentBytes, true);
  // The block overwrites the fourth byte.
  FRAME_VIEW.setUint32(HEADERS_BYTES - BLOCK_HEADER_BYTES, (block.length << 3) | LAST_COMPRESSED_BLOCK, true);
  FRAME.set(block, HEADERS_BYTES);
  return FRAME.subarray(0, HEADERS_BYTES + block.length);
}
