/** Tests that a caller may reuse its arguments once a call has settled, although the request may still be under way. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { bufferCodec, type CallOptions, type Codec, DcacheClient } from '../../src/index.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { MAX_WAIT_MS } from '../support/until.js';
import { holdNext, startStoreNode, type StoreNode } from './store-node.js';

type Client = DcacheClient<Buffer>;

function connect({ node }: StoreNode, codec: Codec<Buffer> = bufferCodec): Client {
  const client = new DcacheClient({ url: `dcache://${node.address}`, timeoutMs: MAX_WAIT_MS, codec });
  onTestFinished(() => client.close());
  return client;
}

function bytesIn(value: unknown): Uint8Array[] {
  if (value instanceof Uint8Array) return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(bytesIn) : [];
}

test.each<[string, (client: Client, key: Buffer, value: Buffer) => Promise<unknown>]>([
  ['get', (client, key) => client.get(key)],
  ['set', (client, key, value) => client.set(key, value)],
  ['append', (client, key, value) => client.append(key, value)],
  ['setRange', (client, key, value) => client.setRange(key, 0, value)],
  ['delete', (client, key) => client.delete(key)],
  ['increment', (client, key) => client.increment(key)],
  ['mset', (client, key, value) => client.mset([[key, value]])],
  ['mdel', (client, key) => client.mdel([key])],
  ['a transaction', (client, key, value) => client.transaction().ifUnchanged(key, undefined).set(key, value).execute()],
  ['getOrSet', (client, key, value) => client.getOrSet(key, () => value)],
  ['keys', (client, key) => client.keys({ prefix: key }).next()],
])('no request of %s shares memory with its arguments', async (_, call) => {
  const client = connect(await startStoreNode());
  const requests: KvRequest[] = [];
  client['requester'].onRequest = (request) => void requests.push(request);
  const [key, value] = [Buffer.alloc(8, 'k'), Buffer.alloc(8, 'v')];

  await call(client, key, value);

  const memories = bytesIn(requests).map(({ buffer }) => buffer);
  expect(memories.length).toBeGreaterThan(0);
  expect(memories.filter((memory) => memory === key.buffer || memory === value.buffer)).toEqual([]);
});

test('aborted writes that are still in the stream never store the next content of their buffers', async () => {
  const store = await startStoreNode();
  const client = connect(store);
  await client.set('connected', Buffer.of(1));
  const controller = new AbortController();
  const held = holdNext(store, ({ type }) => type === 'set');
  const values = Array.from({ length: 24 }, () => Buffer.alloc(256 * 1024, 'a'));

  const writes = values.map((value, i) =>
    client.set(`k${i}`, value, { signal: controller.signal }).catch(() => value.fill('b')),
  );
  await held.arrived;
  controller.abort();
  held.release();
  await Promise.all(writes);

  const stored = await client.mget(values.map((_, i) => `k${i}`));
  expect(stored.filter((value) => value?.includes('b')).length).toBe(0);
});

test('a computation that outlives an aborted getOrSet uses the key and the options of the call', async () => {
  const client = connect(await startStoreNode());
  const controller = new AbortController();
  const key = Buffer.from('first');
  const options: { -readonly [Name in keyof CallOptions]: CallOptions[Name] } = { signal: controller.signal };
  let finish: (value: Buffer) => void = () => undefined;
  const produced = new Promise<Buffer>((resolve) => (finish = resolve));

  const call = client.getOrSet(key, () => (controller.abort(), produced), options);
  await expect(call).rejects.toMatchObject({ outcome: 'unknown' });
  key.write('other');
  options.timeoutMs = -1;
  finish(Buffer.from('value'));

  await vi.waitFor(async () => expect(String(await client.get('first'))).toBe('value'), MAX_WAIT_MS);
  expect(await client.get('other')).toBeUndefined();
});

test('a codec may encode every value into the same buffer', async () => {
  const scratch = Buffer.alloc(8);
  const encode = (value: Buffer): Buffer => scratch.subarray(0, value.copy(scratch));
  const client = connect(await startStoreNode(), { ...bufferCodec, encode });

  await Promise.all([client.set('a', Buffer.from('one')), client.set('b', Buffer.from('two'))]);

  expect((await client.mget(['a', 'b'])).map(String)).toEqual(['one', 'two']);
});
