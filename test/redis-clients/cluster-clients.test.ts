/**
 * Tests Redis Cluster clients, which discover the slot owners, send requests to them, and refresh their map when an
 * owner fails.
 */
import { Cluster as Cluster5 } from 'ioredis';
import { Cluster as Cluster6 } from 'ioredis6';
import { createCluster as createCluster5 } from 'redis5';
import { createCluster as createCluster6 } from 'redis6';
import { describe, expect, test } from 'vitest';
import { untilRedundant } from '../process/ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from '../process/harness.js';
import { lastReply } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const MAX_WAIT_MS = 3_000;
const KEYS = Array.from({ length: 60 }, (_, i) => `key:${i}`);

interface ClusterClient {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  close(): unknown;
}

type Open = (address: string) => Promise<ClusterClient>;

function viaIoredis(Cluster: typeof Cluster5): Open {
  return async (address) => {
    const [host = '', port = ''] = address.split(':');
    const client = new Cluster([{ host, port: Number(port) }], { lazyConnect: true, clusterRetryStrategy: () => 100 });
    client.on('error', () => undefined); // The requests report their own failures.
    await client.connect();
    return {
      set: (key, value) => client.set(key, value),
      get: (key) => client.get(key),
      close: () => client.disconnect(),
    };
  };
}

function viaNodeRedis(createCluster: typeof createCluster5): Open {
  return async (address) => {
    const client = createCluster({ rootNodes: [{ url: `redis://${address}` }] });
    client.on('error', () => undefined);
    await client.connect();
    return {
      set: (key, value) => client.set(key, value),
      get: (key) => client.get(key),
      close: () => client.destroy(),
    };
  };
}

const CLIENTS: readonly [string, Open][] = [
  ['ioredis 5', viaIoredis(Cluster5)],
  ['ioredis 6', viaIoredis(Cluster6 as unknown as typeof Cluster5)],
  ['node-redis 5', viaNodeRedis(createCluster5)],
  ['node-redis 6', viaNodeRedis(createCluster6 as unknown as typeof createCluster5)],
];

/** By default, node-redis 5 keeps using a dead node, with Redis too. */
const REFRESHES_SLOTS = (name: string): boolean => name !== 'node-redis 5';

/** A request for a dead node may wait forever. */
function withRetries(answers: Promise<unknown[]>): Promise<unknown[]> {
  const timeout = new Promise<unknown[]>((resolve) => setTimeout(() => resolve([]), MAX_WAIT_MS).unref());
  return Promise.race([answers.catch(() => []), timeout]);
}

/** Counts the keys of each node in the two ways that cluster clients and tools use, which must agree. */
async function sizes(scenario: Scenario, ids: readonly string[]): Promise<number[]> {
  return Promise.all(
    ids.map(async (id) => {
      const socket = await RedisSocket.open(scenario.planOf(id).redisCluster);
      const size = Number((await socket.ask('DBSIZE')).slice(1));
      const keyspace = await socket.ask('INFO', 'keyspace');
      socket.close();
      expect(Number(/\r\ndb0:keys=(\d+),expires=0,avg_ttl=0\r\n/.exec(keyspace)?.[1] ?? 0)).toBe(size);
      return size;
    }),
  );
}

/** Sends commands to all primaries and combines the replies, as Valkey GLIDE and Ruby's cluster clients do. */
async function expectBroadcastsToWork(scenario: Scenario, primaries: readonly string[]): Promise<void> {
  const open = (id = ''): Promise<RedisSocket> => RedisSocket.open(scenario.planOf(id).redisCluster);
  const [subscriber, sockets] = await Promise.all([open(primaries[0]), Promise.all(primaries.map(open))]);
  const broadcast = (...words: string[]): Promise<unknown[]> =>
    Promise.all(sockets.map((socket) => lastReply(socket, words)));
  try {
    const library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
    expect(await broadcast('FUNCTION', 'LOAD', library)).toEqual(primaries.map(() => 'shop'));
    const deleted = await Promise.all(sockets.map((socket) => socket.ask('FUNCTION', 'DELETE', 'shop')));
    expect(deleted).toEqual(primaries.map(() => '+OK\r\n'));
    await subscriber.ask('SUBSCRIBE', 'news');
    expect(await broadcast('PUBSUB', 'NUMSUB', 'news')).toEqual(primaries.map((_, i) => ['news', i === 0 ? 1 : 0]));
    await broadcast('CLIENT', 'SETINFO', 'LIB-NAME', 'redis-py');
    expect(await broadcast('PUBSUB', 'CHANNELS')).toEqual(primaries.map(() => ['news']));
    expect(await broadcast('PUBSUB', 'NUMSUB', 'news')).toEqual(primaries.map(() => ['news', 1]));
    await broadcast('CLIENT', 'SETINFO', 'LIB-NAME', 'GlideJS');
    expect((await broadcast('PUBSUB', 'CHANNELS')).flat()).toEqual(['news']);
    expect(await broadcast('PUBSUB', 'NUMSUB', 'news')).toEqual(primaries.map((_, i) => ['news', i === 0 ? 1 : 0]));
  } finally {
    for (const socket of [subscriber, ...sockets]) socket.close();
  }
}

describe.each(SHAPES)('in %s', (_, shape) => {
  test(
    'clients route to the slot owners, and follow the failover when one dies',
    { timeout: SCENARIO_TIMEOUT_MS },
    async () => {
      await runScenario(async (scenario) => {
        await scenario.startAll();
        if (shape.mode === 'ecc') await untilRedundant(scenario);
        const { founders } = scenario;
        const victim = await scenario.leader();
        const survivor = founders.find((id) => id !== victim) ?? '';
        const clients = await Promise.all(
          CLIENTS.map(async ([name, open]) => [name, await open(scenario.planOf(survivor).redisCluster)] as const),
        );
        try {
          for (const [name, client] of clients) {
            await Promise.all(KEYS.map((key) => client.set(`${name} ${key}`, key)));
            expect(await Promise.all(KEYS.map((key) => client.get(`${name} ${key}`))), name).toEqual(KEYS);
          }
          const counts = await sizes(scenario, founders);
          expect(counts.reduce((sum, count) => sum + count, 0)).toBe(CLIENTS.length * KEYS.length);
          await expectBroadcastsToWork(scenario, shape.mode === 'ecc' ? founders : [victim]);

          await scenario.node(victim).kill();
          for (const [name, client] of clients.filter(([name]) => REFRESHES_SLOTS(name))) {
            await scenario.until(`${name} has found the new slot owners`, async () => {
              const values = await withRetries(Promise.all(KEYS.map((key) => client.get(`${name} ${key}`))));
              return values.length === KEYS.length && values.every((value, i) => value === KEYS[i]);
            });
          }
        } finally {
          for (const [, client] of clients) client.close();
        }
      }, shape);
    },
  );
});
