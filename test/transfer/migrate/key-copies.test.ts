import { expect, test } from 'vitest';
import { fetchCopies } from '../../../src/transfer/migrate/key-copies.js';
import { ResyncNeeded } from '../../../src/transfer/migrate/replica-link.js';
import type { RedisCall, RedisConnection } from '../../../src/transfer/redis-source/connection.js';

/** Fetches keys whose names are their sizes in MiB, and returns the names of those that were dumped. */
async function fetched(sizes: readonly number[]): Promise<readonly string[]> {
  const replyTo = ([name, , key]: RedisCall): unknown =>
    name === 'memory' ? Number(key) * 2 ** 20 : [['master', 1], [1, 0], -1, 'list', Buffer.of()];
  const source = {
    select: () => Promise.resolve(),
    sendAll: (redisCalls: readonly RedisCall[]) => Promise.resolve(redisCalls.map(replyTo)),
  } as unknown as RedisConnection;
  const copies = await fetchCopies(
    source,
    sizes.map((size) => ({ database: 0, key: Buffer.from(`${size}`) })),
  );
  return copies.map(({ key }) => String(key));
}

test('only as many keys are dumped as fit in memory, and at least one', async () => {
  expect(await fetched([1, 9, 8, 2])).toEqual(['1', '9', '8']);
  expect(await fetched([60, 1])).toEqual(['60']);
});

test('a key that is too large for a dump needs a snapshot', async () => {
  await expect(fetched([1, 65])).rejects.toThrow(ResyncNeeded);
});
