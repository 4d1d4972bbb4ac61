/**
 * This module applies the final deletes of a transaction, which releases up to 0.11.0 logged in raft mode. They are one
 * run of bytes and may be very many, so replicas spread them over several event-loop iterations (docs/internals/raft.md).
 *
 *   deletes := (length(varint) key)*
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { fnv1a } from '../../../base/fnv.js';
import { ALWAYS } from '../../../protocol/requests.js';
import type { KvStore } from '../store.js';

/** The final deletes of one entry while they are being executed. */
export class LastDeletes {
  /** The key that is being deleted, or was deleted last. Callers only read it. */
  key: Uint8Array | undefined;
  private readonly bytes: Uint8Array;
  private readonly omits: ((key: Uint8Array) => boolean) | undefined;
  private readonly reader: ByteReader;
  /** A filter with a bit set for each key that remained at the first lookup. */
  private filter: Uint8Array | undefined;

  /**
   * @param bytes The encoded deletes, which are borrowed for as long as this object is used.
   * @param omits Selects the keys that stay, because deleting them fails (I166).
   */
  constructor(bytes: Uint8Array, omits?: (key: Uint8Array) => boolean) {
    this.omits = omits;
    this.bytes = bytes;
    this.reader = new ByteReader(bytes);
  }

  /**
   * Deletes the next `count` keys. Returns whether any remain.
   * @throws MalformedBytes
   */
  execute(store: KvStore, count: number): boolean {
    const { reader } = this;
    for (let left = count; left > 0 && reader.remaining > 0; left--) {
      const key = (this.key = reader.lengthAndBytes());
      if (this.omits?.(key) !== true) store.apply({ type: 'delete', key, condition: ALWAYS });
    }
    return reader.remaining > 0;
  }

  /** Returns false if the key is certainly not among the remaining deletes. */
  mayContain(key: Uint8Array): boolean {
    this.filter ??= filterOf(this.bytes.subarray(this.bytes.length - this.reader.remaining));
    const bit = bitOf(key, 0, key.length);
    return ((this.filter[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}

/** The size of the filter. With 200,000 keys, the false positive rate is one in eighty. */
const FILTER_BITS = 2 ** 24;

/**
 * Builds the filter without a view per key or a Set, either of which would take the time of several event-loop
 * iterations.
 */
function filterOf(deletes: Uint8Array): Uint8Array {
  const filter = new Uint8Array(FILTER_BITS / 8);
  for (let at = 0; at < deletes.length;) {
    let length = 0;
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = deletes[at++] ?? 0;
      length += (byte & 0x7f) * 2 ** shift;
    }
    const bit = bitOf(deletes, at, Math.min(at + length, deletes.length));
    filter[bit >>> 3] = (filter[bit >>> 3] ?? 0) | (1 << (bit & 7));
    at += length;
  }
  return filter;
}

/** Returns the filter bit of a key, using FNV-1a. */
function bitOf(bytes: Uint8Array, from: number, to: number): number {
  const hash = fnv1a(bytes, from, to);
  return (hash ^ (hash >>> 24)) & (FILTER_BITS - 1);
}
