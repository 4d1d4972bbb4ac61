/** Tests values that were set before a node failed. Every request finds them unchanged and can modify them. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { collect, freshKey, type KvContext } from './context.js';
import { manyFields } from './hashes.js';
import type { KvClient } from './kv-client.js';
import { RedisKvClient } from './redis-kv-client.js';

const LONG_MS = 600_000;
const KEYS = 400;
/** Enough for sealed segments in every partition, so that some of them have to be rebuilt. */
const VALUE_BYTES = 600;
const LARGE_BYTES = 2 * LIMITS.largeValueBytes + 1;

/** Holds keys that are set in one state of a cluster, for the tests of the next state. */
export class EarlierValues {
  readonly prefix = freshKey('before');
  readonly entries: [string, string][] = Array.from({ length: KEYS }, (_, i) => [
    `${this.prefix}/${i}`,
    `value ${i} `.padEnd(VALUE_BYTES, 'v'),
  ]);
  readonly lasting = `${this.prefix} lasting`;
  readonly counter = `${this.prefix} counter`;
  readonly hash = `${this.prefix} hash`;
  readonly large = `${this.prefix} large`;
  readonly largeValue = Buffer.alloc(LARGE_BYTES, randomBytes(997));
  /** Binary keys, which only the client library's `mset` writes. */
  versions: unknown;

  async set(text: KvClient, bytes: KvClient<Buffer>): Promise<void> {
    this.versions = await text.mset(this.entries);
    await text.set(this.lasting, 'v', { ttlMs: LONG_MS });
    await text.set(this.counter, '41');
    await bytes.set(this.large, this.largeValue, { timeoutMs: 50_000 });
    if (text instanceof RedisKvClient) await text.setFields(this.hash, manyFields());
  }
}

export function earlierValues({ client, bytes, library, redis }: KvContext, before: EarlierValues): void {
  const { entries, prefix } = before;
  const keys = entries.map(([key]) => key);
  const values = entries.map(([, value]) => value);
  const [a = '', b = '', c = '', d = ''] = keys;

  const versions = (): Promise<(number | undefined)[]> =>
    Promise.all(keys.map(async (key) => (await library().getWithVersion(key))?.version));

  test('every value is unchanged', async () => {
    expect(await client().mget(keys)).toEqual(values);
    expect(await Promise.all(keys.map((key) => client().get(key)))).toEqual(values);
  });

  test('every version is unchanged', async () => {
    expect(await versions()).toEqual(before.versions);
  });

  test('a scan returns every key once, with its value', async () => {
    const found = await collect(client().scan({ prefix: `${prefix}/`, pageSize: 100 }));
    expect(found.map(({ key, value }) => [key, value]).sort()).toEqual([...entries].sort());
  });

  test('TTLs keep running', async () => {
    const left = await client().ttl(before.lasting);
    expect(left).toBeGreaterThan(LONG_MS / 2);
    expect(left).toBeLessThanOrEqual(LONG_MS + 1_000);
    expect(await client().ttl(a)).toBeNull();
    expect(await client().persist(before.lasting)).toBe(true);
    expect(await client().inspect(before.lasting)).toMatchObject({ valueBytes: 1, ttlMs: null });
  });

  test('conditions use the earlier versions', async () => {
    const [versionOfA = 0, versionOfB = 0] = await versions();
    expect(await library().set(a, 'new', { nx: true })).toMatchObject({ applied: false, version: versionOfA });
    const changed = await library().set(a, 'new', { ifVersion: versionOfA, getOld: true });
    expect(changed).toMatchObject({ applied: true, old: values[0] });
    expect(changed.version).toBeGreaterThan(versionOfA);
    await library().set(a, values[0] ?? '');
    // Versions are counted per partition, so another key may have the same one.
    expect(await library().delete(b, { ifVersion: versionOfB + 1 })).toBe(false);
    expect(await library().delete(b, { ifVersion: versionOfB })).toBe(true);
    await library().set(b, values[1] ?? '');
  });

  test('conditions use the earlier values', async () => {
    expect((await client().set(a, 'new', { nx: true })).applied).toBe(false);
    expect(await client().set(a, 'new', { xx: true, getOld: true })).toMatchObject({ applied: true, old: values[0] });
    expect(await client().get(a)).toBe('new');
    expect(await client().delete(b)).toBe(true);
    expect(await client().exists(b)).toBe(false);
  });

  test('it can be incremented, appended to, and given a TTL', async () => {
    expect(await client().increment(before.counter)).toBe(42n);
    expect(await client().append(c, '!')).toBe(VALUE_BYTES + 1);
    expect(await client().get(c)).toBe(`${values[2]}!`);
    expect(await client().expire(d, LONG_MS)).toBe(true);
    expect(await client().ttl(d)).toBeGreaterThan(0);
    expect(await client().get(d)).toBe(values[3]);
  });

  test('a large value is intact, and can be extended', async () => {
    const found = await bytes().get(before.large, { timeoutMs: 50_000 });
    expect(before.largeValue.equals(found ?? Buffer.alloc(0))).toBe(true);
    expect(await bytes().append(before.large, Buffer.from('!'))).toBe(LARGE_BYTES + 1);
  });

  test('a hash is intact, and its fields can be changed', async () => {
    expect(await redis().getFields(before.hash, ['field 7'])).toEqual(['value 7']);
    expect(await redis().setFields(before.hash, { 'field 8': 'changed' })).toBe(0);
    expect(await redis().allFields(before.hash)).toEqual({ ...manyFields(), 'field 8': 'changed' });
    expect(await redis().delete(before.hash)).toBe(true);
  });

  test('all of it can be deleted', async () => {
    const deleted = await client().mdel([...keys, before.lasting, before.counter, before.large]);
    expect(deleted.filter((was) => !was)).toHaveLength(1); // the one that an earlier test has deleted
    expect(await collect(client().keys({ prefix }))).toEqual([]);
  });
}
