import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { expect, onTestFinished, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { waitFor } from '../support/wait-for.js';
import { startStoreNode } from './store-node.js';

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

test.each([0, '1mb'])(
  'a client with a key prefix sees and removes only its own keys (near cache: %s)',
  async (nearCache) => {
    const { connect } = await startStoreNode();
    const [plain, shop] = [connect(), connect({ keyPrefix: 'é:', nearCache })];
    await plain.set('a', 'other');
    await shop.mset([[Buffer.from('a'), '1']]);
    await shop
      .transaction()
      .ifUnchanged('a', await shop.inspect('a'))
      .increment('a')
      .execute();
    await shop.getOrSet('b', () => '3');
    expect([await shop.mget(['a', 'b']), await plain.mget(['é:a', 'é:b'])].flat()).toEqual(['2', '3', '2', '3']);
    expect((await all(shop.keys())).sort()).toEqual(['a', 'b']);
    expect(await all(shop.scan({ prefix: 'b' }))).toMatchObject([{ key: 'b', value: '3' }]);
    expect([await shop.count(), await shop.count({ prefix: 'a' })]).toEqual([2, 1]);
    expect([await shop.flush({ prefix: 'a' }), await shop.flush()]).toEqual([1, 1]);
    expect(await all(plain.keys())).toEqual(['a']);
  },
);

test('a flush that fails after some deletes does not claim to have changed nothing', async () => {
  const { node, execute, connect } = await startStoreNode();
  const client = connect();
  await client.mset(['a1', 'a2'].map((key) => [key, 'x']));
  let deletes = 0;
  node.answer = (request) =>
    request.type === 'delete' && ++deletes > 1
      ? Promise.reject(new DcacheError('DATA_LOSS', 'lost'))
      : execute(request);
  await expect(client.flush({ prefix: 'a' })).rejects.toMatchObject({ outcome: 'unknown' });
  await expect(client.flush({ prefix: 'a' })).rejects.toMatchObject({ code: 'DATA_LOSS' });
});

test('the default TTL applies to a key that a change in place creates, and to no other', async () => {
  const client = (await startStoreNode()).connect({ defaultTtlMs: 7_000 });
  const change = (prefix: string): Promise<unknown[]> =>
    Promise.all([
      client.increment(`${prefix}a`, 2),
      client.add(`${prefix}b`, '0.5'),
      client.append(`${prefix}c`, 'x'),
      client.setRange(`${prefix}d`, 1, 'x'),
      client.transaction().increment(`{${prefix}}e`).append(`{${prefix}}f`, 'x').execute(),
    ]);
  const keysOf = (prefix: string): string[] =>
    [...'abcd'].map((name) => prefix + name).concat(`{${prefix}}e`, `{${prefix}}f`);
  const ttlsOf = (prefix: string): Promise<unknown[]> => Promise.all(keysOf(prefix).map((key) => client.ttl(key)));
  expect(await change('new')).toEqual([2n, '0.5', 1, 2, [1n, 1]]);
  expect(await ttlsOf('new')).toEqual(Array(6).fill(7_000));
  await client.mset(
    keysOf('old').map((key) => [key, '1']),
    { ttlMs: Infinity },
  );
  expect(await change('old')).toEqual([3n, '1.5', 2, 2, [2n, 2]]);
  expect(await ttlsOf('old')).toEqual(Array(6).fill(null));
  await expect(client.increment('newc')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expect(client.append('none', 'x'.repeat(2 ** 21))).rejects.toThrow('write it in parts');
  await expect(client.setRange('none', 2 ** 30, 'x')).rejects.toThrow();
  await expect(client.add('none', 'text')).rejects.toThrow();
  expect([await client.setRange('none', 3, ''), await client.exists('none')]).toEqual([0, false]);
});

test('the default TTL applies wherever a value is set without one', async () => {
  const client = (await startStoreNode()).connect({ defaultTtlMs: 7_000 });
  await client.set('a', '1');
  await client.mset([['b', '1']]);
  await client.getOrSet('c', () => '1');
  await client.transaction().set('d', '1').execute();
  await client.set('e', '1', { ttlMs: 9_000 });
  await client.set('e', '2', { keepTtl: true });
  await client.set('f', '1', { ttlMs: Infinity });
  expect(await Promise.all('abcdef'.split('').map((key) => client.ttl(key)))).toEqual([
    7_000,
    7_000,
    7_000,
    7_000,
    9_000,
    null,
  ]);
});

test('conditions and signals are honoured by every method that accepts them', async () => {
  const client = (await startStoreNode()).connect();
  const { version } = await client.set('a', '1', { ttlMs: 5_000 });
  expect(await client.getAndDelete('a', { ifVersion: version + 1 })).toBeUndefined();
  expect(await client.getAndExpire('a', 1_000, { onlyIf: 'longer' })).toBe('1');
  expect(await client.transaction().expire('a', 1_000, { onlyIf: 'none' }).execute()).toEqual([false]);
  const aborted = client.transaction().delete('a', { signal: AbortSignal.abort() });
  await expect(aborted.execute({ signal: new AbortController().signal })).rejects.toMatchObject({ code: 'CANCELLED' });
  expect(() => client.transaction().delete('a', { version } as object)).toThrow('use ifVersion');
  expect(() => client.transaction().increment('a', 1, { ttlMs: 1 } as object)).toThrow('does not take ttlMs');
  await expect(
    client
      .transaction()
      .delete('a')
      .execute({ nx: true } as object),
  ).rejects.toThrow('give it to a step');
  const shared = { ttlMs: 5_000, timeoutMs: 60_000 };
  expect(await client.transaction().set('b', '1', shared).execute(shared)).toEqual([true]);
  expect(await client.ttl('a')).toBe(5_000);
  expect(await client.getAndDelete('a', { ifVersion: version })).toBe('1');
});

test('events report connections, and the errors that getOrSet hides', async () => {
  const { node, execute, connect } = await startStoreNode();
  const events: string[] = [];
  const client = connect()
    .on('connect', ({ address }) => events.push(`+${address}`))
    .on('disconnect', ({ address }) => events.push(`-${address}`))
    .on('error', ({ code }) => events.push(code));
  expect(await client.ping()).toBe('PONG');
  node.answer = (request) =>
    request.type === 'set' ? Promise.reject(new DcacheError('STORE_FULL', 'full')) : execute(request);
  expect(await client.getOrSet('a', () => '1')).toBe('1');
  await node.kill();
  await waitFor('the idle client notices', () => events.length === 3);
  await expect(client.ping()).rejects.toMatchObject({ code: 'UNREACHABLE' });
  expect(events).toEqual([`+${node.address}`, 'STORE_FULL', `-${node.address}`, 'UNREACHABLE']);
});

test('disposal completes the calls in progress, and closes the client', async () => {
  const client = (await startStoreNode()).connect();
  const versions = client.mset(Array.from({ length: 1_000 }, (_, i) => [`${i % 10}`, 'x']));
  await client[Symbol.asyncDispose]();
  expect(new Set(await versions).size).toBe(1_000);
  await expect(client.ping()).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
});

test('each call is traced with its own error, and without values', async () => {
  const client = (await startStoreNode()).connect({ keyPrefix: 'traced:' });
  const traces: unknown[] = [];
  const onTrace = (trace: unknown): void => void traces.push(trace);
  subscribe('tracing:dcache:request:asyncEnd', onTrace);
  onTestFinished(() => void unsubscribe('tracing:dcache:request:asyncEnd', onTrace));
  const results = await Promise.allSettled([client.set('a', 'text'), client.increment('a'), client.get('a')]);
  expect(results).toMatchObject([{}, { status: 'rejected' }, { value: 'text' }]);
  expect(traces.map((trace) => ({ ...(trace as object), address: undefined }))).toEqual([
    { operation: 'set', key: 'traced:a' },
    { operation: 'increment', key: 'traced:a', error: expect.any(DcacheError) as unknown },
    { operation: 'get', key: 'traced:a' },
  ]);
});

test('calls on several keys take a null timeout for that of the client, as earlier releases do', async () => {
  const client = (await startStoreNode()).connect();
  const options: object = { timeoutMs: null };
  await client.mset([['a', '1']], options);
  expect([await client.mget(['a'], options), await client.mdel(['a'], options)]).toEqual([['1'], [true]]);
});
