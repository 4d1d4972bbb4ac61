/** Tests get, set and its conditions, delete and exists. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { DcacheClient, jsonCodec, type Key } from '../../src/index.js';
import { LIMITS } from '../../src/base/limits.js';
import { failure, freshKey, type KvContext, needsFullSize } from './context.js';

const CHUNK_BOUNDARY_SIZES: [string, number][] = [
  ['one byte below what travels in pieces', LIMITS.largeValueBytes],
  ['one byte above', LIMITS.largeValueBytes + 1],
];

const largerThanAnAppend = (): [string, Buffer] => [
  'a value larger than an append message of Raft',
  randomBytes(5 * 1024 * 1024),
];

export function values({ client, bytes, library, singleNodeClients, endpoints, largeValueBytes }: KvContext): void {
  const isReduced = largeValueBytes < LIMITS.maxValueBytes;

  test('a value is read back as it was set', async () => {
    const key = freshKey();
    expect((await client().set(key, 'cherry')).applied).toBe(true);
    expect(await client().get(key)).toBe('cherry');
    expect(await client().exists(key)).toBe(true);
  });

  test('a value has a version', async () => {
    const key = freshKey();
    expect(await library().getWithVersion(key)).toBeUndefined();
    const { version } = await library().set(key, 'cherry');
    expect(version).toBeGreaterThan(0);
    expect(await library().getWithVersion(key)).toEqual({ value: 'cherry', version });
  });

  test('a key that was never set does not exist', async () => {
    const key = freshKey();
    expect(await client().get(key)).toBeUndefined();
    expect(await client().exists(key)).toBe(false);
    expect(await client().inspect(key)).toBeUndefined();
    expect(await client().ttl(key)).toBeUndefined();
    expect(await client().delete(key)).toBe(false);
  });

  test.each<[string, Buffer]>([
    ['an empty value', Buffer.alloc(0)],
    ['one zero byte', Buffer.alloc(1)],
    ['binary data', Buffer.from([0xff, 0xfe, 0x80, 0x00, 0xc3, 0x28])],
    ['every byte there is', Buffer.from(Array.from({ length: 256 }, (_, i) => i))],
    ['a value larger than a batch', randomBytes(LIMITS.maxSessionBatchBytes + 1)],
    ...(isReduced ? [] : [largerThanAnAppend()]),
  ])('%s round-trips exactly', async (_name, value) => {
    const key = freshKey();
    await bytes().set(key, value);
    expect(value.equals((await bytes().get(key)) ?? Buffer.from('missing'))).toBe(true);
    expect(await bytes().inspect(key)).toMatchObject({ valueBytes: value.length, ttlMs: null });
  });

  test.each([
    ...(isReduced ? [] : CHUNK_BOUNDARY_SIZES),
    ['many times that', Math.min(16 * LIMITS.largeValueBytes, largeValueBytes)],
  ] satisfies [string, number][])('a value of %s round-trips exactly, alongside small ones', async (_name, length) => {
    const key = freshKey();
    const value = Buffer.alloc(length, randomBytes(997));
    const small = freshKey('small');
    await Promise.all([
      bytes().set(key, value, { timeoutMs: 50_000 }),
      ...Array.from({ length: 20 }, () => client().increment(small)),
    ]);
    const [found] = await Promise.all([bytes().get(key, { timeoutMs: 50_000 }), client().increment(small)]);
    expect(value.equals(found ?? Buffer.alloc(0))).toBe(true);
    expect(await client().get(small)).toBe('21');
    const tail = Buffer.alloc(2 * LIMITS.largeValueBytes, 9);
    expect(await bytes().append(key, tail, { timeoutMs: 50_000 })).toBe(length + tail.length);
    expect(await bytes().set(key, value, { nx: true, timeoutMs: 50_000 })).toMatchObject({ applied: false });
    const after = await bytes().set(key, Buffer.from('small'), { getOld: true, timeoutMs: 50_000 });
    expect(after.old?.equals(Buffer.concat([value, tail]))).toBe(true);
    await bytes().delete(key);
  });

  test('a large value round-trips exactly', needsFullSize(largeValueBytes), async () => {
    const key = freshKey();
    const value = Buffer.alloc(largeValueBytes, 7);
    await bytes().set(key, value, { timeoutMs: 50_000 });
    expect(value.equals((await bytes().get(key, { timeoutMs: 50_000 })) ?? Buffer.alloc(0))).toBe(true);
    await bytes().delete(key);
  });

  test.each<[string, Key]>([
    ['one byte', Buffer.from([0])],
    ['no text', Buffer.from([0xff, 0xfe, ...randomBytes(6)])],
    ['as long as it may be', Buffer.concat([randomBytes(8), Buffer.alloc(LIMITS.maxKeyBytes - 8, 0x6b)])],
    ['text beyond ASCII', freshKey('schlüssel 🍒')],
  ])('a key may be %s', async (_name, key) => {
    await client().set(key, 'v');
    expect(await client().get(key)).toBe('v');
    expect(await client().delete(key)).toBe(true);
    expect(await client().exists(key)).toBe(false);
  });

  test('a text key is its UTF-8 bytes', async () => {
    const key = freshKey('ключ');
    await client().set(key, 'v');
    expect(await client().get(Buffer.from(key))).toBe('v');
  });

  test('versions increase with every change, and only then', async () => {
    const key = freshKey();
    const first = await library().set(key, 'a');
    const second = await library().set(key, 'a');
    expect(second.version).toBeGreaterThan(first.version);
    await library().expire(key, 100_000);
    await library().persist(key);
    expect(await failure(library().increment(key))).toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect((await library().getWithVersion(key))?.version).toBe(second.version);
    await library().delete(key);
    const large = await library().set(key, 'b'.repeat(2 * LIMITS.largeValueBytes));
    expect(large.version).toBeGreaterThan(second.version);
    expect((await library().set(key, 'b')).version).toBeGreaterThan(large.version);
  });

  test('a failed condition returns the version of the value', async () => {
    const key = freshKey();
    expect(await library().set(key, 'a', { xx: true })).toMatchObject({ applied: false, version: 0 });
    const { version } = await library().set(key, 'a', { nx: true });
    expect(await library().set(key, 'b', { nx: true })).toMatchObject({ applied: false, version });
  });

  test('nx sets only a key that does not exist', async () => {
    const key = freshKey();
    expect((await client().set(key, 'a', { nx: true })).applied).toBe(true);
    expect((await client().set(key, 'b', { nx: true })).applied).toBe(false);
    expect(await client().get(key)).toBe('a');
  });

  test('xx sets only a key that exists', async () => {
    const key = freshKey();
    expect((await client().set(key, 'a', { xx: true })).applied).toBe(false);
    expect(await client().exists(key)).toBe(false);
    await client().set(key, 'a');
    expect(await client().set(key, 'b', { xx: true })).toMatchObject({ applied: true });
    expect(await client().get(key)).toBe('b');
  });

  test('ifVersion sets a key only if its version matches', async () => {
    const key = freshKey();
    const { version } = await library().set(key, 'a');
    expect((await library().set(key, 'b', { ifVersion: version })).applied).toBe(true);
    const late = await library().set(key, 'c', { ifVersion: version });
    expect(late).toMatchObject({ applied: false });
    expect(late.version).toBeGreaterThan(version);
    expect(await library().get(key)).toBe('b');
    expect((await library().set(freshKey(), 'x', { ifVersion: version })).applied).toBe(false);
  });

  test('getOld returns the previous value, whether or not the condition held', async () => {
    const key = freshKey();
    expect((await client().set(key, 'a', { getOld: true })).old).toBeUndefined();
    expect(await client().set(key, 'b', { getOld: true })).toMatchObject({ applied: true, old: 'a' });
    expect(await client().set(key, 'c', { getOld: true, nx: true })).toMatchObject({ applied: false, old: 'b' });
    expect((await client().set(key, 'd')).old).toBeUndefined();
  });

  test('getOld distinguishes an empty value from a missing one', async () => {
    const key = freshKey();
    await client().set(key, '');
    expect((await client().set(key, 'b', { getOld: true })).old).toBe('');
  });

  test('delete with ifVersion removes a key only if its version matches', async () => {
    const key = freshKey();
    const { version } = await library().set(key, 'a');
    const { version: newer } = await library().set(key, 'b');
    expect(await library().delete(key, { ifVersion: version })).toBe(false);
    expect(await library().get(key)).toBe('b');
    expect(await library().delete(key, { ifVersion: newer })).toBe(true);
    expect(await library().exists(key)).toBe(false);
  });

  test('exactly one of many concurrent sets with nx succeeds', async () => {
    const key = freshKey();
    const names = Array.from({ length: 50 }, (_, i) => `client ${i}`);
    const results = await Promise.all(names.map((name) => client().set(key, name, { nx: true })));
    const winners = names.filter((_, i) => results[i]?.applied);
    expect(winners).toHaveLength(1);
    expect(await client().get(key)).toBe(winners[0]);
  });

  test('a write by one client is visible to all others, on any node', async () => {
    const key = freshKey();
    for (const [i, other] of singleNodeClients().entries()) {
      await client().set(key, `value ${i}`);
      expect(await other.get(key)).toBe(`value ${i}`);
      await other.set(key, `answer ${i}`);
      expect(await client().get(key)).toBe(`answer ${i}`);
      await other.close();
    }
  });

  test('JSON values round-trip', async () => {
    const json = new DcacheClient({ endpoints: endpoints(), codec: jsonCodec, timeoutMs: 15_000 });
    const key = freshKey();
    for (const value of [{ fruit: ['cherry', null, 1.5, true] }, null, '', 0, false, []]) {
      await json.set(key, value);
      expect(await json.get(key)).toEqual(value);
    }
    await json.close();
  });
}
