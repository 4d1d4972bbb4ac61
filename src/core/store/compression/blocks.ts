/**
 * From cluster version 13 on, a large string is compressed in *blocks* before it is logged. Each compressed block becomes
 * one fragment, which the head lists as an extent (segments/extents.ts) and which a patch divides into pages. Requests
 * and the Raft log carry the blocks of a value, or of a piece of it, in this form:
 *
 *   packed := dictionary(varint) 0 length(varint) (isCompressed(1 byte) form(length, bytes))+
 *
 * It begins like a value that is compressed as a whole (compression/value-compressor.ts), whose length is never 0.
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { concatBytes } from '../../../base/bytes.js';
import { skipVarint } from '../../../base/varint.js';
import { uncompressedLength, type ValueCompressor } from '../../compression/value-compressor.js';
import type { StoredForm } from './record-compression.js';

/**
 * A block stays uncompressed unless it shrinks to this share. Decompression takes nearly as long whatever it saves, and
 * every read pays for it.
 */
export const MAX_BLOCK_RATIO = 2 / 3;

/**
 * Returns the size of a block, which is 32 KiB in the standard layout. Larger ones would save less than they leave
 * unused at the ends of segments. It is not part of the format.
 */
export function blockBytesOf(fragmentAboveBytes: number): number {
  return 2 * fragmentAboveBytes;
}

export function contentBytesOf({ bytes, isCompressed }: StoredForm): number {
  return isCompressed ? uncompressedLength(bytes, 0) : bytes.length;
}

export function storedBytesOf(forms: readonly StoredForm[]): number {
  return forms.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/** The most that the header, or the prefix of a form, takes. */
const PREFIX_BYTES = 12;

export function packBlocks(dictionary: number, forms: readonly StoredForm[]): Uint8Array {
  const writer = new ByteWriter(storedBytesOf(forms) + PREFIX_BYTES * (forms.length + 1));
  writer.varint(dictionary).uint8(0);
  writer.varint(forms.reduce((sum, form) => sum + contentBytesOf(form), 0));
  for (const { bytes, isCompressed } of forms) writer.uint8(Number(isCompressed)).lengthAndBytes(bytes);
  return writer.finishView();
}

/** Returns whether the compressed value of a request consists of blocks. */
export function isPacked(compressed: Uint8Array): boolean {
  return compressed[skipVarint(compressed, 0)] === 0;
}

/** Returns views of the blocks. */
export function unpackBlocks(packed: Uint8Array): StoredForm[] {
  const reader = readerAtLength(packed);
  reader.varint();
  const forms: StoredForm[] = [];
  while (reader.remaining > 0) forms.push({ isCompressed: reader.uint8() === 1, bytes: reader.lengthAndBytes() });
  return forms;
}

/** Returns the length that the compressed value of a request stands for, in either form. */
export function originalLength(compressed: Uint8Array): number {
  return isPacked(compressed) ? readerAtLength(compressed).varint() : uncompressedLength(compressed, 0);
}

/** Decompresses the value of a request, in either form. */
export function originalValue(compressor: ValueCompressor, compressed: Uint8Array): Uint8Array {
  const decompress = (bytes: Uint8Array): Uint8Array => compressor.decompress(bytes, 0, bytes.length);
  if (!isPacked(compressed)) return decompress(compressed);
  return concatBytes(
    unpackBlocks(compressed).map(({ bytes, isCompressed }) => (isCompressed ? decompress(bytes) : bytes)),
  );
}

function readerAtLength(packed: Uint8Array): ByteReader {
  return new ByteReader(packed.subarray(skipVarint(packed, 0) + 1));
}
