/** Tests TTLs: set, expire, persist and ttl. */
import { expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { collect, eventually, freshKey, type KvContext } from './context.js';

const LONG_MS = 600_000;
const SHORT_MS = 30;

export function lifetimes({ client }: KvContext): void {
  const untilExpired = (key: string): Promise<string | undefined> =>
    eventually(
      () => client().get(key),
      (value) => value === undefined,
    );

  test('a key has no TTL by default', async () => {
    const key = freshKey();
    await client().set(key, 'v');
    expect(await client().ttl(key)).toBeNull();
  });

  test('a key with a TTL expires', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: SHORT_MS });
    await untilExpired(key);
    expect(await client().exists(key)).toBe(false);
    expect(await client().ttl(key)).toBeUndefined();
    expect(await client().delete(key)).toBe(false);
    expect((await client().set(key, 'w', { nx: true })).applied).toBe(true);
  });

  test('an expired key is not in a scan and not counted', async () => {
    const key = freshKey('expired-and-counted');
    const before = await client().count();
    await client().set(key, 'v', { ttlMs: SHORT_MS });
    await untilExpired(key);
    expect(await collect(client().keys({ prefix: key }))).toEqual([]);
    expect(await client().count()).toBe(before);
  });

  test('ttl returns the remaining time', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LONG_MS });
    const left = await client().ttl(key);
    expect(left).toBeGreaterThan(LONG_MS - 60_000);
    expect(left).toBeLessThanOrEqual(LONG_MS + 1_000);
    expect(await client().inspect(key)).toMatchObject({ valueBytes: 1 });
  });

  test('a set without a TTL removes it', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LONG_MS });
    await client().set(key, 'w');
    expect(await client().ttl(key)).toBeNull();
  });

  test('keepTtl keeps the TTL, and a key without one never expires', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LONG_MS });
    await client().set(key, 'w', { keepTtl: true });
    expect(await client().ttl(key)).toBeGreaterThan(0);
    const other = freshKey();
    await client().set(other, 'v', { keepTtl: true });
    expect(await client().ttl(other)).toBeNull();
  });

  test('expire sets a TTL and preserves the value', async () => {
    const key = freshKey();
    await client().set(key, 'v');
    expect(await client().expire(key, LONG_MS)).toBe(true);
    expect(await client().ttl(key)).toBeGreaterThan(0);
    expect(await client().get(key)).toBe('v');
    expect(await client().expire(key, SHORT_MS)).toBe(true);
    await untilExpired(key);
  });

  test('persist removes the TTL, and reports whether that changed anything', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LONG_MS });
    expect(await client().persist(key)).toBe(true);
    expect(await client().ttl(key)).toBeNull();
    expect(await client().persist(key)).toBe(false);
  });

  test('expire and persist of a missing key change nothing', async () => {
    const key = freshKey();
    expect(await client().expire(key, LONG_MS)).toBe(false);
    expect(await client().persist(key)).toBe(false);
    expect(await client().exists(key)).toBe(false);
  });

  test('the shortest time to live is a millisecond', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: 1 });
    await untilExpired(key);
    await client().set(key, 'v');
    expect(await client().expire(key, 1)).toBe(true);
    await untilExpired(key);
  });

  test('the longest time to live is allowed', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LIMITS.maxTtlMs });
    expect(await client().ttl(key)).toBeGreaterThan(LIMITS.maxTtlMs - 60_000);
    expect(await client().expire(key, LIMITS.maxTtlMs)).toBe(true);
  });

  test('increment and append keep the time to live', async () => {
    const key = freshKey();
    await client().set(key, '1', { ttlMs: LONG_MS });
    await client().increment(key);
    await client().append(key, '0');
    expect(await client().get(key)).toBe('20');
    expect(await client().ttl(key)).toBeGreaterThan(0);
  });

  test('an expiry can be given as an absolute time', async () => {
    const [key, other] = [freshKey(), freshKey()];
    await client().set(key, 'v', { endsAt: new Date(Date.now() + LONG_MS) });
    expect(await client().ttl(key)).toBeGreaterThan(LONG_MS - 60_000);
    await client().set(other, 'v');
    expect(await client().expireAt(other, Date.now() + LONG_MS)).toBe(true);
    expect(await client().ttl(other)).toBeGreaterThan(LONG_MS - 60_000);
  });

  test('an expiry time in the past deletes a key immediately', async () => {
    const key = freshKey();
    await client().set(key, 'v');
    expect(await client().expireAt(key, 1_000)).toBe(true);
    expect(await client().exists(key)).toBe(false);
    await client().set(key, 'v');
    expect((await client().set(key, 'w', { endsAt: 1_000 })).applied).toBe(true);
    expect(await client().get(key)).toBeUndefined();
    expect(await client().expireAt(key, 1_000)).toBe(false);
  });

  test('expire can depend on the current TTL', async () => {
    const key = freshKey();
    await client().set(key, 'v');
    expect(await client().expire(key, LONG_MS, { onlyIf: 'some' })).toBe(false);
    expect(await client().expire(key, LONG_MS, { onlyIf: 'longer' })).toBe(false);
    expect(await client().expire(key, LONG_MS, { onlyIf: 'none' })).toBe(true);
    expect(await client().expire(key, LONG_MS, { onlyIf: 'none' })).toBe(false);
    expect(await client().expire(key, LONG_MS / 2, { onlyIf: 'longer' })).toBe(false);
    expect(await client().ttl(key)).toBeGreaterThan(LONG_MS / 2);
    expect(await client().expire(key, LONG_MS / 2, { onlyIf: 'shorter' })).toBe(true);
    expect(await client().ttl(key)).toBeLessThanOrEqual(LONG_MS / 2 + 1_000);
  });

  test('a read can extend the TTL', async () => {
    const key = freshKey();
    await client().set(key, 'v', { ttlMs: LONG_MS });
    expect(await client().getAndExpire(key, 2 * LONG_MS)).toBe('v');
    expect(await client().ttl(key)).toBeGreaterThan(LONG_MS);
    expect(await client().getAndExpire(freshKey(), LONG_MS)).toBeUndefined();
  });

  test('concurrent reads extend the TTLs of large values', async () => {
    const value = 'v'.repeat(5_000);
    const keys = Array.from({ length: 12 }, () => freshKey());
    for (const key of keys) await client().set(key, value, { ttlMs: LONG_MS });
    for (const key of keys) {
      const renewals = [2, 3].map((factor) => client().getAndExpire(key, factor * LONG_MS));
      expect(await Promise.all(renewals)).toEqual([value, value]);
      expect(await client().ttl(key)).toBeGreaterThan(LONG_MS);
    }
    expect(await client().getAndExpire(freshKey(), LONG_MS)).toBeUndefined();
  });
}
