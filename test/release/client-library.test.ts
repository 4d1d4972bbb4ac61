/**
 * Tests that every method of the client library keeps working whether the cluster or the application is upgraded first.
 */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import type { DcacheClient } from '../../src/client/client.js';
import * as thisBuild from '../../src/index.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { withRelease, withThisBuild, type ReleaseScenario } from './release-scenario.js';
import { NEEDS_RELEASES, SUPPORTED_RELEASES } from './releases.js';

type Library = typeof thisBuild;

const SHAPES: readonly ClusterShape[] = [
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
  { mode: 'raft', nodes: 3 },
];
const HOUR_MS = 3_600_000;
/** A value that is large enough to be sent in pieces. */
const LARGE = 'large '.repeat(500_000);
/** The private methods, and those that are tested below (ping, toJSON, publishing and near caches). */
const NOT_CALLED = [
  'constructor',
  'encode',
  'decode',
  'read',
  'setRequest',
  'changeInPlace',
  'forKeys',
  'tryNearRead',
  'ping',
  'toJSON',
  'publish',
  'subscribe',
  'nearStatistics',
];

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

/** Calls every method on an empty cache. */
async function useText(client: DcacheClient): Promise<void> {
  const onLoss = (): void => undefined;
  client.on('loss', onLoss);
  client.off('loss', onLoss);
  const { version } = await client.set('fruit', 'cherry', { ttlMs: HOUR_MS });
  expect(await client.get('fruit')).toBe('cherry');
  expect(await client.get('nothing')).toBeUndefined();
  expect(await client.getWithVersion('fruit')).toEqual({ value: 'cherry', version });
  expect(await client.set('fruit', 'fig', { nx: true })).toMatchObject({ applied: false, version });
  expect(await client.set('fruit', 'plum', { ifVersion: version, keepTtl: true, getOld: true })).toMatchObject({
    applied: true,
    old: 'cherry',
  });
  expect(await client.ttl('fruit')).toBeGreaterThan(0);
  expect(await client.persist('fruit')).toBe(true);
  expect(await client.ttl('fruit')).toBeNull();
  expect(await client.expire('fruit', HOUR_MS)).toBe(true);
  expect(await client.exists('fruit')).toBe(true);
  expect(await client.append('fruit', 's')).toBe(5);
  expect(await client.inspect('fruit')).toMatchObject({ valueBytes: 5 });

  expect(await client.increment('n', 5)).toBe(5n);
  expect(await client.decrement('n')).toBe(4n);
  await expect(client.increment('fruit')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'not-done' });

  expect(await client.mset(Array.from({ length: 100 }, (_, i) => [`many ${i}`, String(i)]))).toHaveLength(100);
  expect(await client.mget(['many 7', 'nothing', 'many 99'])).toEqual(['7', undefined, '99']);
  expect(await client.mdel(['many 7', 'nothing'])).toEqual([true, false]);
  expect(await client.getOrSet('made', () => 'once')).toBe('once');
  await client.set('large', LARGE);
  expect((await client.get('large')) === LARGE).toBe(true);

  const scanned = await listOf(client.scan({ prefix: 'many ', pageSize: 10 }));
  expect(new Set(scanned.map(({ key, value }) => `${key}=${value}`)).size).toBe(99);
  expect(await listOf(client.keys({ prefix: 'fru' }))).toEqual(['fruit']);
  expect(await client.delete('fruit')).toBe(true);
  expect(await client.count()).toBe(102);
  expect(await client.flush()).toBe(102);
  await client.close();
}

/** Calls the methods that change one existing key, and returns their names. */
async function useOneKey(client: DcacheClient): Promise<string[]> {
  await client.set('old', '1');
  const calls = {
    getAndDelete: () => client.getAndDelete('old'),
    getAndExpire: () => client.getAndExpire('old', 1),
    getRange: () => client.getRange('old', 0, 0),
    setRange: () => client.setRange('old', 0, '2'),
    expireAt: () => client.expireAt('old', 1),
    add: () => client.add('old', 1),
    transaction: () => client.transaction().delete('old').execute(),
  };
  for (const ask of Object.values(calls)) await ask();
  return Object.keys(calls);
}

/** Fails if a method of the client has not been called. */
async function useLibrary({ DcacheClient: Client, bufferCodec }: Library, endpoints: string[]): Promise<void> {
  const bytes = new Client({ endpoints, codec: bufferCodec });
  const key = Buffer.from([0, 255, 1]);
  await bytes.set(key, Buffer.from([255, 0]));
  expect(await bytes.get(key)).toEqual(Buffer.from([255, 0]));
  await bytes.delete(key);
  await bytes.close();

  const client = new Client({ endpoints, timeoutMs: 30_000 });
  const called = new Set([...NOT_CALLED, ...(await useOneKey(client))]);
  await client.flush();
  const recorded = new Proxy(client, {
    get(target, name) {
      called.add(String(name));
      const member: unknown = Reflect.get(target, name);
      return typeof member === 'function' ? (member.bind(target) as unknown) : member;
    },
  });
  await useText(recorded);
  expect(Object.getOwnPropertyNames(Client.prototype).filter((name) => !called.has(name))).toEqual([]);
}

async function useCallOrder({ endpoints }: ReleaseScenario): Promise<void> {
  const client = new thisBuild.DcacheClient({ endpoints, timeoutMs: 60_000, keyPrefix: 'order:' });
  expect(await client.ping()).toBe('PONG');
  expect(client.toJSON()).toEqual({ endpoints });
  const sets = ['1', '2', '3', '4'].map(async (value) => (await client.set('n', value)).version);
  const rest = [client.increment('n'), client.increment('n'), client.get('n'), client.flush()];
  expect(await Promise.all(rest)).toEqual([5n, 6n, '6', 1]);
  expect(new Set(await Promise.all(sets)).size).toBe(sets.length);
  await client.close();
}

async function useChannelsAndNearCache(scenario: ReleaseScenario): Promise<void> {
  const client = new thisBuild.DcacheClient({ endpoints: scenario.endpoints, timeoutMs: 60_000, nearCache: '1mb' });
  const received: string[] = [];
  await client.subscribe('news', (message) => void received.push(message));
  await client.publish('news', 'text');
  await scenario.until('the subscriber receives the message', () => received.includes('text'));
  for (const value of ['first', 'second']) {
    await client.set('near', value);
    for (let i = 0; i < 20; i++) expect(await client.get('near')).toBe(value);
  }
  await client.close();
}

describe.each(SHAPES)('$mode mode', NEEDS_RELEASES, (shape) => {
  test('the library of the last release with nodes of this build', async () => {
    for (const release of SUPPORTED_RELEASES) await prepareRelease(release);
    await withThisBuild(shape, async (scenario) => {
      await scenario.startAll();
      for (const { folder } of SUPPORTED_RELEASES) {
        const library = (await import(join(folder, 'dist/index.js'))) as Library;
        await useLibrary(library, scenario.endpoints);
      }
    });
  });

  test.each(SUPPORTED_RELEASES)('nodes of $release with the library of this build', async (old) => {
    await withRelease(old, shape, async (scenario) => {
      await scenario.startAll();
      await useLibrary(thisBuild, scenario.endpoints);
      await useCallOrder(scenario);
      await useChannelsAndNearCache(scenario);
    });
  });
});
