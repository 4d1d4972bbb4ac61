/**
 * The keys that a long script deletes in the end, as they stand in the log of raft mode: one run of bytes, so that nobody makes an object for each of
 * them in one turn, and replicas can delete them over several (docs/internals/raft.md).
 *
 *   deletes := (length(varint) key)*
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ALWAYS, type KeyRequest } from '../requests.js';
import type { KvStore } from '../store.js';

/** The same requests, of which plain deletes at the end are `lastDeletes`. Keys are copied. */
export function withLastDeletes(all: readonly KeyRequest[]): {
  readonly requests: readonly KeyRequest[];
  readonly lastDeletes?: Uint8Array;
} {
  const isOther = (each: KeyRequest): boolean =>
    each.type !== 'delete' || each.returnOld === true || each.condition.type !== 'always';
  const first = all.findLastIndex(isOther) + 1;
  if (first === all.length) return { requests: all };
  const writer = new ByteWriter();
  for (const { key } of all.slice(first)) writer.lengthAndBytes(key);
  return { requests: all.slice(0, first), lastDeletes: writer.written() };
}

/** Those of one entry, while they are carried out. */
export class LastDeletes {
  private readonly bytes: Uint8Array;
  private readonly reader: ByteReader;
  /** A bit for each of the keys that were left when somebody first asked. */
  private filter: Uint8Array | undefined;

  /** @param bytes borrowed for as long as this is in use */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.reader = new ByteReader(bytes);
  }

  /** Deletes the next `count`. Returns whether some are left. @throws MalformedBytes */
  execute(store: KvStore, count: number): boolean {
    const { reader } = this;
    for (let left = count; left > 0 && reader.remaining > 0; left--)
      store.apply({ type: 'delete', key: reader.lengthAndBytes(), condition: ALWAYS });
    return reader.remaining > 0;
  }

  /** False: the key is certainly none of those that are left. */
  mayHave(key: Uint8Array): boolean {
    this.filter ??= filterOf(this.bytes.subarray(this.bytes.length - this.reader.remaining));
    const bit = bitOf(key, 0, key.length);
    return ((this.filter[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}

/** Of 200,000 keys, one in eighty others shares its bit with one. */
const FILTER_BITS = 2 ** 24;

/** Without a view of each key, or a Set: either would take several turns' time. */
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

/** By FNV-1a. */
function bitOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = 0x811c9dc5;
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01000193);
  return (hash ^ (hash >>> 24)) & (FILTER_BITS - 1);
}
