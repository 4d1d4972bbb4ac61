/** Lets the CLI copy hashes. The library has no methods for hashes, which are meant for Redis clients. */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Ask } from '../service/ask.js';
import { chunksOf, readInPages } from '../service/whole-collections.js';
import type { Collection } from '../store/collection.js';
import { fieldsIn, type Field } from '../store/hashes/fields.js';
import { ALWAYS, type KeyRequest, type Lifetime } from '../store/requests.js';
import type { DcacheClient } from './client.js';
import { copyOf } from './codec.js';
import { scanEntries, type ScanItem, type ScanOptions } from './scan.js';

/** A scanned item. A collection has an empty value, and `of` gives its type, which defaults to a hash. */
export type ItemOrHash = ScanItem<Buffer, Buffer> & {
  readonly fields?: readonly Field[];
  readonly of?: Collection;
  /** When the item was read, in ms since 1970. `ttlMs` counts from then. */
  readonly readAtMs?: number;
};

/** Returns the size of the largest field, including its name, that can be written to a hash with this key. */
export function maxFieldBytes(key: Uint8Array): number {
  return LIMITS.maxFieldBytes - 3 * key.length - 1024;
}

/** Works like `scan`, but includes hashes. */
export async function* scanWithHashes(client: DcacheClient<Buffer>, options: ScanOptions): AsyncGenerator<ItemOrHash> {
  let readAtMs = 0;
  for await (const entry of scanEntries(client['requester'], options, true, true, () => (readAtMs = Date.now()))) {
    const { key, value, version, ttlMs, isHash, of } = entry;
    const item = { key: copyOf(key), value: copyOf(value), version, ttlMs, readAtMs };
    if (isHash !== true) {
      yield item;
      continue;
    }
    const fields =
      value.length > 0
        ? fieldsIn(item.value)
        : (await readInPages((get) => client['requester'].execute(get), item.key, of ?? 'hash')).fields;
    if (fields.length > 0) yield { ...item, value: Buffer.of(), fields, ...(of && { of }) };
  }
}

/** Returns a function that sends any request through the client, and the timeout of those requests. */
export function requestsOf(client: DcacheClient<Buffer>): { readonly ask: Ask; readonly timeoutMs: number } {
  const requester = client['requester'];
  return { ask: (request) => requester.execute(request), timeoutMs: requester.timeoutMs };
}

/**
 * Replaces a key with exactly these fields, in order. A large collection is visible immediately and then grows to its
 * full size. Every step sets the expiry, so that a key that expires meanwhile does not come back without one.
 */
export async function setHash(
  ask: Ask,
  key: Uint8Array,
  fields: readonly Field[],
  { lifetime, of }: { readonly lifetime: Lifetime; readonly of?: Collection | undefined },
): Promise<void> {
  let requests: KeyRequest[] = [{ type: 'delete', key, condition: ALWAYS }];
  for (const chunk of chunksOf(fields)) {
    requests.push({ type: 'change-hash', key, change: { type: 'set', fields: chunk, ...(of && { of }) } });
    if (lifetime.type !== 'forever') requests.push({ type: 'expire', key, lifetime });
    const answer = await ask({ type: 'transaction', key, unchanged: [], requests });
    for (const reply of (answer.type === 'transaction' && answer.replies) || [])
      if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    requests = [];
  }
}
