/**
 * Lets the CLI use the keys of all Redis databases (store/databases.ts). The library itself exposes only database 0.
 */
import { keyIn } from '../protocol/databases.js';
import { pagesOfKeys } from './compound-calls.js';
import type { DcacheClient } from './client.js';
import { type ItemOrHash, scanWithHashes } from './hashes.js';
import type { Key } from './options.js';

/** Makes the client's methods use a database. The functions here and in hashes.ts still take stored keys. */
export function selectDatabase(client: DcacheClient<Buffer>, database: number): void {
  client['keyspace'].select(database);
}

/**
 * Yields the pages of names with a prefix in the selected database, for a caller that deletes them. Values that are
 * being computed for such names are no longer stored.
 */
export async function* pagesToDelete(client: DcacheClient<Buffer>, prefix?: Key): AsyncGenerator<Uint8Array[]> {
  const [requester, keyspace] = [client['requester'], client['keyspace']];
  // Each page has its own timeout, because the caller works between them.
  const pages = pagesOfKeys(
    requester,
    keyspace.prefixOf({ prefix }),
    { run: (send) => send({}) },
    { invalidates: true },
  );
  for await (const keys of pages) yield keys.map((key) => keyspace.withoutPrefix(key));
}

/** Returns the number of keys in each database, indexed by database number. */
export async function countDatabases(client: DcacheClient<Buffer>): Promise<readonly number[]> {
  const { keys, otherDbKeys = [] } = await client['requester'].execute({ type: 'count' });
  return [keys, ...otherDbKeys];
}

/** Yields all keys whose names have the prefix, database by database, in the store's form. */
export async function* scanDatabases(
  client: DcacheClient<Buffer>,
  prefix: Uint8Array,
  only?: number,
): AsyncGenerator<ItemOrHash> {
  for (const [database, count] of (await countDatabases(client)).entries()) {
    if (only !== undefined && database !== only) continue;
    // Keys may have been set in database 0 meanwhile.
    if (count > 0 || database === 0) yield* scanWithHashes(client, { prefix: Buffer.from(keyIn(database, prefix)) });
  }
}
