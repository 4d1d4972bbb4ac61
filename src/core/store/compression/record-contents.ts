/** This module returns the uncompressed values of records, whichever form they are stored in. */
import { ByteSlab, EMPTY_BYTES, copyInto } from '../../../base/bytes.js';
import type { ValueCompressor } from '../../compression/value-compressor.js';
import type { ValuePart } from '../../../protocol/replies.js';
import type { RecordView } from '../segments/record.js';

/** A command reads its records several times: to find them, to compute its cost, and to change them. */
const CACHED_RECORDS = 8;
const SLAB = new ByteSlab();

/** A segment's view is never reused for another, so it identifies a record together with an offset. */
interface CachedContent {
  segment: Uint8Array;
  offset: number;
  content: Uint8Array;
}

export class RecordContents {
  private readonly compressor: ValueCompressor;
  private readonly cache: readonly CachedContent[] = Array.from({ length: CACHED_RECORDS }, () => ({
    segment: EMPTY_BYTES,
    offset: 0,
    content: EMPTY_BYTES,
  }));
  private oldest = 0;

  constructor(compressor: ValueCompressor) {
    this.compressor = compressor;
  }

  get hasDictionaries(): boolean {
    return this.compressor.known.length > 0;
  }

  /** Returns the value of a record, which is borrowed until the next change to the store. */
  of(record: RecordView): Uint8Array {
    if (!record.isCompressed) return record.value();
    const { bytes, keyEnd } = record;
    for (const cached of this.cache) if (cached.offset === keyEnd && cached.segment === bytes) return cached.content;
    const content = this.compressor.decompress(bytes, keyEnd, record.valueEnd, SLAB);
    const cached = this.cache[this.oldest]!;
    this.oldest = (this.oldest + 1) % CACHED_RECORDS;
    cached.segment = bytes;
    cached.offset = keyEnd;
    return (cached.content = content);
  }

  /** Returns a copy that the caller owns. For a short-lived copy, pass a `slab` to allocate from. */
  copyOf(record: RecordView, slab?: ByteSlab): Uint8Array {
    if (record.isCompressed) return this.compressor.decompress(record.bytes, record.keyEnd, record.valueEnd, slab);
    if (slab === undefined) return new Uint8Array(record.value());
    const copy = slab.take(record.valueBytes);
    copyInto(copy, 0, record.bytes, record.keyEnd, copy.length);
    return copy;
  }

  /** Works like `of`, but decompresses nothing yet. The part is valid for as long as the record's bytes are. */
  partOf(record: RecordView): ValuePart {
    return record.isCompressed
      ? this.compressor.decompressLater(record.bytes, record.keyEnd, record.valueEnd)
      : record.value();
  }

  /** Returns the value that a stored form stands for. */
  ofForm(bytes: Uint8Array, isCompressed: boolean): Uint8Array {
    return isCompressed ? this.compressor.decompress(bytes, 0, bytes.length, SLAB) : bytes;
  }
}
