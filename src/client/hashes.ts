/** Lets the CLI copy hashes. The library has no methods for hashes, which are meant for Redis clients. */
import { LIMITS } from '../base/limits.js';
import type { Collection } from '../protocol/collection.js';
import { fieldsIn, type Field } from '../protocol/fields.js';
import type { Ask } from '../service/ask.js';
import { readInPages } from '../service/whole-collections.js';
import type { DcacheClient } from './client.js';
import { copyOf } from './codec.js';
import { scanEntries, type ScanItem, type ScanOptions } from './scan.js';
import type { DocumentKind } from '../protocol/data-types.js';

/** A scanned item. A collection has an empty value, and `of` gives its type, which defaults to a hash. */
export type ItemOrHash = ScanItem<Buffer, Buffer> & {
  readonly fields?: readonly Field[];
  readonly of?: Collection;
  readonly as?: DocumentKind;
  /** When the item was read, in ms since 1970. `ttlMs` counts from then. */
  readonly readAtMs?: number;
};

/** Returns the size of the largest field, including its name, that can be written to a hash with this key. */
export function maxFieldBytes(key: Uint8Array): number {
  return LIMITS.maxFieldBytes - 3 * key.length - 1024;
}

/** Works like `scan`, but includes collections and documents. */
export async function* scanWithHashes(client: DcacheClient<Buffer>, options: ScanOptions): AsyncGenerator<ItemOrHash> {
  let readAtMs = 0;
  for await (const entry of scanEntries(client['requester'], options, true, true, () => (readAtMs = Date.now()))) {
    const { key, value, version, ttlMs, isHash, of, as } = entry;
    const item = { key: copyOf(key), value: copyOf(value), version, ttlMs, readAtMs };
    if (isHash !== true) {
      yield as === undefined ? item : { as, ...item };
      continue;
    }
    const fields =
      value.length > 0
        ? fieldsIn(item.value)
        : (await readInPages((get) => client['requester'].execute(get), item.key, of ?? 'hash')).fields;
    if (fields.length > 0) yield { ...item, value: Buffer.of(), fields, ...(of && { of }) };
  }
}

export interface ClientRequests {
  /** Sends any request through the client. */
  readonly ask: Ask;
  readonly timeoutMs: number;
  /** Returns whether a node has sent the client its topology. */
  readonly knowsLogs: () => boolean;
  /** Returns a number that distinguishes the logs to which the writes of a slot go, as far as the client knows. */
  readonly logOfSlot: (slot: number) => number;
}

export function requestsOf(client: DcacheClient<Buffer>): ClientRequests {
  const requester = client['requester'];
  const { connections, timeoutMs } = requester;
  return {
    ask: (request) => requester.execute(request),
    timeoutMs,
    knowsLogs: () => connections.canBatch,
    logOfSlot: (slot) => connections.logOfSlot(slot),
  };
}
