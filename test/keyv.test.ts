import Keyv from 'keyv';
import Keyv6 from 'keyv6';
import { describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../src/base/limits.js';
import { DcacheError } from '../src/index.js';
import { KeyvDcache, type KeyvDcacheEntry } from '../src/keyv.js';
import { startStoreNode } from './client/store-node.js';

describe.each([
  [5, (store: KeyvDcache, namespace?: string) => new Keyv({ store, ...(namespace && { namespace }) })],
  [6, (store: KeyvDcache, namespace?: string) => new Keyv6({ store, ...(namespace && { namespace }) })],
])('with Keyv %i', (version, keyvOf) => {
  test('deleteMany has the result that this version promises', async () => {
    const cache = keyvOf(new KeyvDcache((await startStoreNode()).connect()));
    await cache.setMany(['a', 'b'].map((key) => ({ key, value: 1 })));
    expect(await cache.deleteMany(['a', 'missing'])).toEqual(version === 6 ? [true, false] : false);
    expect(await cache.deleteMany(['b'])).toEqual(version === 6 ? [true] : true);
  });

  test.each([
    ['with a lone surrogate', '\ud83d'],
    ['that is too long', 'k'.repeat(LIMITS.maxKeyBytes + 1)],
  ])('a key %s fails alone in a bulk call', async (_, bad) => {
    const cache = keyvOf(new KeyvDcache((await startStoreNode()).connect()));
    const listener = vi.fn();
    cache.on('error', listener);
    const keys = ['a', bad, 'b'];
    const entries = keys.map((key, i) => ({ key, value: i, ttl: 60_000 * (1 + (i % 2)) }));
    expect(await cache.setMany(entries)).toEqual([true, false, true]);
    expect(await cache.getMany(keys)).toEqual([0, undefined, 2]);
    expect(await cache.deleteMany(['a', bad])).toEqual(version === 6 ? [true, false] : false);
    expect(await cache.hasMany(keys)).toEqual([false, false, true]);
    expect(listener).toHaveBeenCalledTimes(4);
  });

  test('clear and iterator cover exactly one namespace', async () => {
    const client = (await startStoreNode()).connect();
    await client.set('foreign', 'x');
    const caches = [undefined, 'a', 'a:', 'a%3A', 'a:b', 'a::b'].map((name) => keyvOf(new KeyvDcache(client), name));
    for (const [i, cache] of caches.entries()) await cache.set('key', i);
    for (const [i, cache] of caches.entries()) {
      const entries: unknown[] = [];
      for await (const entry of cache.iterator?.(undefined) ?? []) entries.push(entry);
      expect(entries).toEqual([[expect.stringMatching(i < 2 ? /^key$/ : /key$/), i]]);
      await cache.clear();
      expect(await client.count()).toBe(caches.length - i);
    }
  });

  test('setMany reports each entry, and passes TTLs to the cluster', async () => {
    const client = (await startStoreNode()).connect();
    const cache = keyvOf(new KeyvDcache(client));
    expect(await cache.setMany([{ key: 'a', value: 1, ttl: 3_600_000 }])).toEqual([true]);
    expect(await cache.hasMany(['a', 'b'])).toEqual([true, false]);
    for await (const { ttlMs } of client.scan()) expect(Math.ceil((ttlMs ?? 0) / 3_600_000)).toBe(1);
  });

  test('an unreachable node is an error event, which needs no listener', async () => {
    const { node, connect } = await startStoreNode();
    const client = connect();
    const listener = vi.fn();
    keyvOf(new KeyvDcache(client));
    keyvOf(new KeyvDcache(client)).on('error', listener);
    await node.kill();
    await expect(client.ping()).rejects.toThrow(DcacheError);
    expect(listener).toHaveBeenCalledWith(expect.objectContaining({ code: 'UNREACHABLE' }));
  });
});

test.each([
  [undefined, null],
  [0, null],
  [0.2, 1],
  [1_000, 1_000],
  [-1, undefined],
  [Number.MAX_SAFE_INTEGER, null],
])('a TTL of %s is stored as %s', async (ttl, expected) => {
  const client = (await startStoreNode()).connect();
  const store = new KeyvDcache(client);
  await store.set('a', 'x', ttl);
  await store.setMany([{ key: 'b', value: 'x', ttl }]);
  expect([await client.ttl('keyv::a'), await client.ttl('keyv::b')]).toEqual([expected, expected]);
});

test.each([NaN, 'soon' as unknown as number])('a TTL of %s is refused', async (ttl) => {
  const store = new KeyvDcache((await startStoreNode()).connect());
  const entry = { key: 'a', value: 'x', ttl };
  await expect(store.set('a', 'x', ttl)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expect(store.setMany([entry])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await store.setMany([entry, { key: 'b', value: 'x' }])).toEqual([false, true]);
  expect(await store.hasMany(['a', 'b'])).toEqual([false, true]);
});

test('calls with many keys keep their order, and the last entry of a key wins', async () => {
  const store = new KeyvDcache((await startStoreNode()).connect());
  const keys = Array.from({ length: 600 }, (_, i) => String(i));
  const entries: KeyvDcacheEntry[] = keys.map((key) => ({ key, value: key }));
  await store.setMany(entries.toSpliced(1, 0, { key: '7', value: 'replaced', ttl: 5_000 }));
  expect(await store.getMany(keys)).toEqual(keys);
  expect(await store.deleteMany(['550'])).toBe(true);
  expect(await store.hasMany(keys)).toEqual(keys.map((key) => key !== '550'));
  expect([await store.deleteMany(keys), await store.client.count()]).toEqual([false, 0]);
});

test('each failure that Keyv 5 hides is one error event', async () => {
  const { node, connect } = await startStoreNode();
  const cache = new Keyv(new KeyvDcache(connect()));
  const listener = vi.fn();
  cache.on('error', listener);
  node.answer = () => Promise.reject(new DcacheError('NOT_ALLOWED', 'refused'));
  expect(await cache.get('a')).toBeUndefined();
  expect(await cache.set('a', 1)).toBe(false);
  expect(await cache.setMany([{ key: 'a', value: 1 }])).toEqual([false]);
  expect(listener).toHaveBeenCalledTimes(3);
});

test('disconnect closes only a client that the store has created', async () => {
  const { node, connect } = await startStoreNode();
  const client = connect();
  await new KeyvDcache(client).disconnect();
  await client.set('keyv::a', 'x');
  for (const source of [`dcache://${node.address}`, { endpoints: [node.address] }]) {
    const store = new KeyvDcache(source);
    expect(await store.get('a')).toBe('x');
    await store.disconnect();
    await expect(store.get('a')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
  }
});
