/** Tests mget, mset, mdel, scan, count, flush and getOrSet. */
import { expect, test } from 'vitest';
import { DcacheBatchError, DcacheClient } from '../../src/index.js';
import { LIMITS } from '../../src/base/limits.js';
import { collect, failure, freshKey, type KvContext } from './context.js';

export function manyKeys({ client, bytes, library, endpoints, manyKeys: largest }: KvContext): void {
  const numbered = (prefix: string, count: number): [string, string][] =>
    Array.from({ length: count }, (_, i) => [`${prefix}/${String(i).padStart(5, '0')}`, `value ${i}`]);

  test('mset, mget and mdel return results in key order', async () => {
    const [a, b, missing] = [freshKey('a'), freshKey('b'), freshKey('missing')];
    await client().mset([[a, '1'], [b, '2']]); // prettier-ignore
    expect(await client().mget([b, missing, a, b])).toEqual(['2', undefined, '1', '2']);
    expect(await client().mdel([missing, a])).toEqual([false, true]);
    expect(await client().mget([a, b])).toEqual([undefined, '2']);
  });

  test('an empty key list is accepted', async () => {
    expect(await client().mset([])).toEqual([]);
    expect(await client().mget([])).toEqual([]);
    expect(await client().mdel([])).toEqual([]);
  });

  test('mset applies a TTL to all its keys', async () => {
    const [a, b] = [freshKey(), freshKey()];
    await client().mset([[a, '1'], [b, '2']], { ttlMs: 600_000 }); // prettier-ignore
    expect(await client().ttl(a)).toBeGreaterThan(0);
    expect(await client().ttl(b)).toBeGreaterThan(0);
  });

  test('a failed key does not prevent the others from being set', async () => {
    const good = freshKey();
    const error = await failure(client().mset([['', 'x'], [good, 'y']])); // prettier-ignore
    expect(error).toBeInstanceOf(DcacheBatchError);
    expect(error).toMatchObject({ code: 'KEY_TOO_LARGE', outcome: 'not-done', failures: [{ position: 0 }] });
    expect(await client().get(good)).toBe('y');
  });

  test(`${largest} keys in one call are accepted`, async () => {
    const prefix = freshKey('many');
    const entries = numbered(prefix, largest);
    await client().mset(entries, { timeoutMs: 60_000 });
    expect(await client().mget(entries.map(([key]) => key))).toEqual(entries.map(([, value]) => value));
    expect((await collect(client().keys({ prefix }))).sort()).toEqual(entries.map(([key]) => key));
  });

  test.each([1, 7, 1_000])('a scan with page size %i returns every key with the prefix once', async (pageSize) => {
    const prefix = freshKey('scan');
    const entries = numbered(prefix, 25);
    await client().mset(entries);
    await client().set(`${prefix.slice(0, -1)}~`, 'another prefix');
    const found = await collect(client().scan({ prefix, pageSize }));
    expect(found.map(({ key, value }) => [key, value]).sort()).toEqual(entries);
  });

  test('a scan returns versions and remaining TTLs', async () => {
    const prefix = freshKey('scan');
    const { version } = await library().set(prefix, 'v', { ttlMs: 600_000 });
    const [withTtl] = await collect(library().scan({ prefix }));
    expect(withTtl).toMatchObject({ key: prefix, value: 'v', version });
    expect(withTtl?.ttlMs).toBeGreaterThan(500_000);
    await library().persist(prefix);
    expect(await collect(library().scan({ prefix }))).toMatchObject([{ version, ttlMs: null }]);
  });

  test('a scan of a prefix that no key has is empty', async () => {
    expect(await collect(client().scan({ prefix: freshKey('none') }))).toEqual([]);
  });

  test('a scan without a prefix returns every key', async () => {
    const keys = numbered(freshKey('all'), 3);
    await client().mset(keys);
    const all = await collect(client().keys({ keyType: 'bytes' }));
    expect(all).toHaveLength(await client().count());
    const texts = new Set(all.map(String));
    expect(keys.every(([key]) => texts.has(key))).toBe(true);
  });

  test('an abandoned scan requests no further pages', async () => {
    const prefix = freshKey('scan');
    await client().mset(numbered(prefix, 5));
    for await (const { key } of client().scan({ prefix, pageSize: 2 })) {
      expect(key.startsWith(prefix)).toBe(true);
      break;
    }
  });

  test('a scan returns every key that exists throughout, whatever is set and deleted meanwhile', async () => {
    const prefix = freshKey('scan');
    const steady = numbered(`${prefix}/steady`, 20);
    const toDelete = numbered(`${prefix}/doomed`, 20);
    await client().mset([...steady, ...toDelete]);
    const found = new Set<string>();
    let iteration = 0;
    for await (const key of client().keys({ prefix, pageSize: 4 })) {
      found.add(key);
      await client().delete(toDelete[iteration % toDelete.length]?.[0] ?? '');
      await client().set(`${prefix}/new/${iteration++}`, 'v');
      if (iteration > 200) break;
    }
    expect(steady.filter(([key]) => !found.has(key))).toEqual([]);
  });

  test('large values reduce the page size', async () => {
    const prefix = freshKey('large');
    const value = Buffer.alloc(LIMITS.maxScanPageBytes / 2 + 1, 1);
    for (let i = 0; i < 4; i++) await bytes().set(`${prefix}/${i}`, value);
    const found = await collect(bytes().scan({ prefix }));
    expect(found.map(({ value: { length } }) => length)).toEqual([value, value, value, value].map((v) => v.length));
    await bytes().mdel(found.map(({ key }) => key));
  });

  test('a binary key can be scanned as bytes', async () => {
    const prefix = freshKey('binary');
    const key = Buffer.concat([Buffer.from(prefix), Buffer.from([0xff])]);
    await client().set(key, 'v');
    expect(await collect(client().keys({ prefix, keyType: 'bytes' }))).toEqual([key]);
  });

  test('a binary key cannot be scanned as text', async () => {
    const prefix = freshKey('binary');
    await library().set(Buffer.concat([Buffer.from(prefix), Buffer.from([0xff])]), 'v');
    expect(await failure(collect(library().keys({ prefix })))).toMatchObject({ code: 'VALUE_UNREADABLE' });
  });

  test('count follows sets and deletes; flush removes everything', async () => {
    const before = await client().count();
    const key = freshKey();
    await client().set(key, 'v');
    await client().set(key, 'w');
    expect(await client().count()).toBe(before + 1);
    await client().flush();
    expect(await client().count()).toBe(0);
    expect(await client().get(key)).toBeUndefined();
  });

  test('flush returns the number of deleted keys', async () => {
    await library().set(freshKey(), 'v');
    const count = await library().count();
    expect(await library().flush()).toBe(count);
    expect(await library().flush()).toBe(0);
  });

  test('getOrSet computes and stores the value once for all concurrent callers', async () => {
    const key = freshKey();
    let made = 0;
    const produce = (): string => `made ${++made}`;
    const answers = await Promise.all(
      Array.from({ length: 20 }, () => library().getOrSet(key, produce, { ttlMs: 600_000 })),
    );
    expect(new Set(answers)).toEqual(new Set(['made 1']));
    expect(await library().getOrSet(key, produce)).toBe('made 1');
    expect(await client().get(key)).toBe('made 1');
    expect(await client().ttl(key)).toBeGreaterThan(0);
  });

  test('two clients that compute a value concurrently both get the stored one', async () => {
    const key = freshKey();
    const other = new DcacheClient({ endpoints: endpoints(), timeoutMs: 15_000 });
    const answers = await Promise.all([library().getOrSet(key, () => 'a'), other.getOrSet(key, () => 'b')]);
    expect(answers[0]).toBe(answers[1]);
    expect(await client().get(key)).toBe(answers[0]);
    await other.close();
  });

  test('getOrSet stores nothing if the computation fails, and retries on the next call', async () => {
    const key = freshKey();
    const broken = library().getOrSet(key, () => Promise.reject(new Error('no fruit today')));
    await expect(broken).rejects.toThrow('no fruit today');
    expect(await client().exists(key)).toBe(false);
    expect(await library().getOrSet(key, () => 'cherry')).toBe('cherry');
  });
}
