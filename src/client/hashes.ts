/** Lets the CLI copy hashes. The library has no methods for hashes, which are meant for Redis clients. */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { chunksOf, readInPages } from '../service/whole-collections.js';
import type { Collection } from '../store/collection.js';
import { fieldsIn, type Field } from '../store/hashes/fields.js';
import { ALWAYS, type KeyRequest } from '../store/requests.js';
import type { DcacheClient } from './client.js';
import { copyOf } from './codec.js';
import { scanEntries, type ScanItem, type ScanOptions } from './scan.js';

/** A scanned item. A collection has an empty value, and `of` gives its type, which defaults to a hash. */
export type ItemOrHash = ScanItem<Buffer, Buffer> & { readonly fields?: readonly Field[]; readonly of?: Collection };

/** Returns the size of the largest field, including its name, that can be written to a hash with this key. */
export function maxFieldBytes(key: Uint8Array): number {
  return LIMITS.maxFieldBytes - 3 * key.length - 1024;
}

/** Works like `scan`, but includes hashes. */
export async function* scanWithHashes(client: DcacheClient<Buffer>, options: ScanOptions): AsyncGenerator<ItemOrHash> {
  for await (const entry of scanEntries(client['requester'], options, true, true)) {
    const { key, value, version, ttlMs, isHash, of } = entry;
    const item = { key: copyOf(key), value: copyOf(value), version, ttlMs };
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

/**
 * Replaces a key with exactly these fields, in order. A large hash is visible immediately and then grows to its full
 * size; its TTL runs from the first fields.
 */
export async function setHash(
  client: DcacheClient<Buffer>,
  key: Uint8Array,
  fields: readonly Field[],
  { ttlMs, of }: { readonly ttlMs: number | undefined; readonly of?: Collection | undefined },
): Promise<void> {
  const kind = of === undefined ? {} : { of };
  const requester = client['requester'];
  const [first = [], ...others] = chunksOf(fields);
  const requests: readonly KeyRequest[] = [
    { type: 'delete', key, condition: ALWAYS },
    { type: 'change-hash', key, change: { type: 'set', fields: first, ...kind } },
    ...(ttlMs === undefined ? [] : [{ type: 'expire', key, lifetime: { type: 'ttl', ttlMs } } as const]),
  ];
  const { replies } = await requester.execute({ type: 'transaction', key, unchanged: [], requests });
  for (const reply of replies ?? []) if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  for (const chunk of others) {
    await requester.execute({ type: 'change-hash', key, change: { type: 'set', fields: chunk, ...kind } });
  }
}
