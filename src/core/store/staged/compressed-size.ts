/** Measures how much smaller the data of a write will be once its records are compressed (I80 c). */
import { forEachPaced, type Paced } from '../../../base/paced.js';
import { encodeFields } from '../../../protocol/fields.js';
import { blockBytesOf, MAX_BLOCK_RATIO } from '../compression/blocks.js';
import { minCompressedBucketBytes, type RecordCompression } from '../compression/record-compression.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KeyRequest } from '../../../protocol/requests.js';
import { pageBytesOf } from '../segments/extents.js';
import type { SegmentLayout } from '../segments/layout.js';
import { longestPatchedKey } from '../segments/patches.js';

/** The header and index entry of a record, without its key. */
const RECORD_BYTES = 32;
const BYTES_PER_SLICE = 256 * 1024;

export class CompressedSize {
  savedBytes = 0;
  private readonly compression: RecordCompression;
  private readonly layout: SegmentLayout;
  private sliceBytes = 0;

  constructor(compression: RecordCompression, layout: SegmentLayout) {
    this.compression = compression;
    this.layout = layout;
  }

  /** Returns the bytes that this write saves. It counts only what is certain to be compressed. */
  *add(write: KeyRequest): Paced<number> {
    const { layout, savedBytes } = this;
    const { key } = write;
    const recordBytes = layout.fragmentAboveBytes;
    if (!this.compression.isWantedFor(key)) return 0;
    if (write.type === 'set') {
      if (write.value.length <= recordBytes) yield* this.measure(write.value, recordBytes, 0);
      else if (key.length <= longestPatchedKey(layout))
        yield* this.measureString(write.value, key.length + RECORD_BYTES);
    } else if (write.type === 'change-hash' && 'fields' in write.change) {
      const { type, fields } = write.change;
      const minBytes = minCompressedBucketBytes(layout);
      const large: Uint8Array[] = [];
      yield* forEachPaced(fields, ({ value }) => value.length >= minBytes && large.push(value));
      // A small collection is one record, which is not compressed if a field expires.
      if (requestBytes(write) > recordBytes / 16)
        for (const value of large) yield* this.measure(value, recordBytes, key.length + RECORD_BYTES);
      else if (type === 'set' && fields.every(({ expiresAtMs }) => expiresAtMs === undefined))
        yield* this.measure(encodeFields(fields), recordBytes, 0);
    }
    return this.savedBytes - savedBytes;
  }

  /** A large string may end up in pages, which save less, or in blocks, which are compressed only if they save enough. */
  private *measureString(value: Uint8Array, overheadBytes: number): Paced<void> {
    const blockBytes = blockBytesOf(this.layout.fragmentAboveBytes);
    const minShare = 1 - MAX_BLOCK_RATIO;
    for (let at = 0; at < value.length; at += blockBytes) {
      const { savedBytes } = this;
      const block = value.subarray(at, at + blockBytes);
      yield* this.measure(block, pageBytesOf(this.layout), overheadBytes);
      if (this.savedBytes - savedBytes < block.length * minShare) this.savedBytes = savedBytes;
    }
  }

  private *measure(value: Uint8Array, partBytes: number, overheadBytes: number): Paced<void> {
    for (let at = 0; at < value.length; at += partBytes) {
      const part = value.subarray(at, at + partBytes);
      this.savedBytes += Math.max(0, part.length - (this.compression.compress(part) ?? part).length - overheadBytes);
      if ((this.sliceBytes += part.length) < BYTES_PER_SLICE) continue;
      this.sliceBytes = 0;
      yield;
    }
  }
}
