/**
 * The keys that a long script deletes in the end, as they stand in the log of raft mode: one run of bytes, so that nobody makes an object for each of
 * them in one turn, and replicas can delete them over several (docs/raft.md).
 *
 *   deletes := (length(varint) key)*
 */
import { ByteReader } from '../base/byte-reader.js';
import { ByteWriter } from '../base/byte-writer.js';
import { ALWAYS, type KeyRequest } from './requests.js';
import type { KvStore } from './store.js';
import { hashOf } from './watch/key-watch.js';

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
  /** Of all its keys; made when somebody asks. */
  private hashes: Set<number> | undefined;

  /** @param bytes borrowed for as long as this is in use */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.reader = new ByteReader(bytes);
  }

  /** Deletes the next `count`. Returns whether some are left. @throws MalformedBytes */
  carryOut(store: KvStore, count: number): boolean {
    const { reader } = this;
    for (let left = count; left > 0 && reader.remaining > 0; left--)
      store.apply({ type: 'delete', key: reader.lengthAndBytes(), condition: ALWAYS });
    return reader.remaining > 0;
  }

  /** False: the key is certainly none of those that are left. */
  mayHave(key: Uint8Array): boolean {
    if (this.hashes === undefined) {
      this.hashes = new Set();
      const rest = new ByteReader(this.bytes.subarray(this.bytes.length - this.reader.remaining));
      while (rest.remaining > 0) this.hashes.add(hashOf(rest.lengthAndBytes()));
    }
    return this.hashes.has(hashOf(key));
  }
}
