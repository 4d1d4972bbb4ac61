/** Tests that the client library and gRPC read JSON documents as their text. */
import { expect, onTestFinished, test } from 'vitest';
import { isDocumentRequest, NO_EXPIRY, replacement } from '../../src/protocol/requests.js';
import { openChannel } from '../../src/net/grpc/channel.js';
import { KvDefinition } from '../../src/net/grpc/generated/dcache/v1/kv.js';
import { serviceDefinition } from '../../src/net/grpc/service-definition.js';
import { callUnary } from '../../src/net/grpc/unary.js';
import { holdNext, startStoreNode, type StoreNode } from '../client/store-node.js';
import { LONG_TIMEOUT_MS } from '../support/wait-for.js';

const TEXT = '{"a":1.0}';
const KEY = Buffer.from('doc');

async function startWithTypes(): Promise<StoreNode> {
  const store = await startStoreNode();
  store.execute(replacement(KEY, Buffer.from(TEXT), NO_EXPIRY, 'json'));
  const change = { type: 'set', fields: [{ name: KEY, value: KEY }] } as const;
  store.execute({ type: 'change-hash', key: Buffer.from('hash'), change });
  return store;
}

test.each([0, '1mb'])('a get reads a document before a later delete (near cache: %s)', async (nearCache) => {
  const client = (await startWithTypes()).connect({ nearCache });
  const calls = [client.get('doc'), client.getWithVersion('doc'), client.mget(['doc']), client.delete('doc')];
  expect(await Promise.all(calls)).toMatchObject([TEXT, { value: TEXT }, [TEXT], true]);
});

test('a collection is refused without a request for a document', async () => {
  const { node, connect } = await startWithTypes();
  await expect(connect().get('hash')).rejects.toMatchObject({ code: 'WRONG_TYPE' });
  expect(node.received.some(isDocumentRequest)).toBe(false);
});

test('a document that another client replaces during the get is read as the new string', async () => {
  const store = await startWithTypes();
  const held = holdNext(store, isDocumentRequest);
  const value = store.connect().get('doc');
  await held.arrived;
  await store.connect().set('doc', 'plain');
  held.release();
  expect(await value).toBe('plain');
});

test.each([
  ['doc', { value: TEXT }],
  ['hash', { reason: { code: 'WRONG_TYPE' } }],
])('a get of a %s has the same outcome in a batch', async (key, outcome) => {
  const { node, connect } = await startWithTypes();
  const client = connect();
  const calls = [client.persist(key), client.persist(key), client.get(key), client.set(key, 'new'), client.get(key)];
  expect(await Promise.allSettled(calls)).toMatchObject([{}, {}, outcome, {}, { value: 'new' }]);
  expect(node.received.map(({ type }) => type)).toEqual(['expire', 'transaction']);
});

test('a scan returns documents, and skips collections only on request', async () => {
  const { node, execute, connect } = await startWithTypes();
  let sent = 0;
  node.answer = (request) => {
    const reply = execute(request);
    if (reply.type === 'scan') sent += reply.entries.length;
    return reply;
  };
  const items = [];
  for await (const item of connect().scan({ skipCollections: true })) items.push(item);
  expect([items, sent]).toMatchObject([[{ key: 'doc', value: TEXT }], 1]);
  await expect(connect().scan({ prefix: 'hash' }).next()).rejects.toMatchObject({ code: 'WRONG_TYPE' });
});

test("gRPC's Get reads a document, and its Flush refuses a partition in raft mode", async () => {
  const { node } = await startWithTypes();
  const channel = openChannel(node.address, 1_024);
  onTestFinished(() => channel.close());
  const { get, flush } = serviceDefinition(KvDefinition);
  const options = { peer: node.address, timeoutMs: LONG_TIMEOUT_MS };
  await expect(callUnary(channel, flush, { partition: 1 }, options)).rejects.toThrow('no partitions');
  expect(Buffer.from((await callUnary(channel, get, { key: KEY }, options)).value).toString()).toBe(TEXT);
  await expect(callUnary(channel, get, { key: Buffer.from('hash') }, options)).rejects.toThrow('holds a hash');
});
