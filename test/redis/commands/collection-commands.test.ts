/**
 * Checks Redis's replies for sets, lists, sorted sets and streams (test/redis-clients/scripts/) against a store in this
 * process.
 */
import { afterEach, expect, test } from 'vitest';
import { LISTS } from '../../redis-clients/scripts/lists.js';
import { requestOf, shown } from '../../redis-clients/scripts/script.js';
import { SETS } from '../../redis-clients/scripts/sets.js';
import { SORTED_SETS } from '../../redis-clients/scripts/sorted-sets.js';
import { STREAMS } from '../../redis-clients/scripts/streams.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let port: FakeRedisPort | undefined;
afterEach(async () => {
  await port?.close();
});

test.each(Object.entries({ ...SETS, ...LISTS, ...SORTED_SETS, ...STREAMS }))('%s', async (_, lines) => {
  const cache = new EmptyCache();
  port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
  const client = await port.connect();
  const answered: (readonly [string, string])[] = [];
  for (const [line, expected] of lines) {
    client.send(requestOf(line));
    answered.push([line, shown(await client.reply(), expected)]);
  }
  expect(answered).toEqual(lines);
});
