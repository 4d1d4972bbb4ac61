/** Tests that a client's credentials appear in nothing that an application may print. */
import { format, inspect } from 'node:util';
import { expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { DcacheClient, type DcacheClientOptions } from '../../src/index.js';
import { KeyvDcache } from '../../src/keyv.js';
import { startStoreNode } from './store-node.js';

const PASSWORD = 'hunter2';
const SECRETS = new RegExp(`${PASSWORD}|${Buffer.from(`shop:${PASSWORD}`).toString('base64')}`);

test('a connected client, its transactions and a Keyv store print without the password', async () => {
  const store = await startStoreNode();
  const client = store.connect({ user: 'shop', password: PASSWORD, nearCache: 1_000 });
  await client.set('k', 'v');
  for (const each of [client, client.transaction(), new KeyvDcache(client)]) {
    const texts = [JSON.stringify({ each }), format('%o', each), inspect(each, { depth: null, showHidden: true })];
    for (const text of texts) {
      expect(text).toContain(store.node.address);
      expect(text).not.toMatch(SECRETS);
    }
  }
  expect(inspect(client, { depth: 12, customInspect: false })).not.toMatch(SECRETS);
});

test.each<DcacheClientOptions>([
  { endpoints: [`dcache://shop:${PASSWORD}@127.0.0.1:7101`] },
  { endpoints: [`shop:${PASSWORD}@127.0.0.1:7101`] },
  { endpoints: `dcache://shop:${PASSWORD}, and more@127.0.0.1:7101`.split(',') },
  { user: `shop:${PASSWORD}` },
  { url: `redis://shop:${PASSWORD}@127.0.0.1` },
])('the error for %j does not repeat the password', (options) => {
  const create = (): unknown => new DcacheClient(options);
  expect(create).toThrow(DcacheError);
  expect(create).not.toThrow(SECRETS);
});

test('no error has the login of a URL, but examples stay', () => {
  const error = new DcacheError('INVALID_ARGUMENT', `"redis://:a@${PASSWORD}@host" is not like redis://:password@host`);
  expect(error.message).toBe('"redis://...@host" is not like redis://:password@host');
  expect(error.stack).not.toMatch(SECRETS);
});
