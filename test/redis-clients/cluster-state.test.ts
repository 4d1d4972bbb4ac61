/** Tests the commands whose effects outlast a request or span all nodes: field expiry, functions, pauses and SWAPDB. */
import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { until } from '../support/until.js';
import { SHAPES } from './redis-cluster.js';

const YEAR_2100_MS = 4_102_444_800_000;
const names = (count: number, prefix = 'field'): string[] => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
const libraryOf = (name: string, body: string): string =>
  `#!lua name=${name}\nserver.register_function('${name}', function(keys, args) ${body} end)`;

describe.each(SHAPES)('in %s', (_, shape) => {
  const flags = { ...(shape.mode === 'ecc' && { persist: 'always' }) };
  let cluster: ProcessCluster;
  let redis: Redis;
  const opened: Redis[] = [];

  function connect(node = 1, db = 0): Redis {
    const client = new Redis(`redis://${cluster.planOf(`n${node}`).redis}`, { db });
    opened.push(client);
    return client;
  }
  const disconnect = (): void => opened.splice(0).forEach((client) => client.disconnect());
  const onFields = (words: string, fields: readonly string[]): Promise<unknown> => {
    const [name = '', ...args] = words.split(' ');
    return redis.call(name, ...args, 'FIELDS', fields.length, ...fields);
  };

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape, flags);
    redis = connect();
  });
  beforeEach(async () => void (await redis.flushall()));
  afterAll(async () => {
    disconnect();
    await cluster.stop();
  });

  test('fields expire without being read, and the last one deletes the hash', async () => {
    await redis.config('SET', 'notify-keyspace-events', 'Khg');
    const events: string[] = [];
    const subscriber = connect(2).on('message', (_channel, event: string) => events.push(event));
    await subscriber.subscribe('__keyspace@0__:small');
    await until('events arrive', async () => (await redis.hset('small', 'a', '1')) >= 0 && events.length > 0);
    const fields = names(3_000);
    await redis.hset('large', 'kept', '1', 'big', 'x'.repeat(200_000), ...fields.flatMap((field) => [field, 'value']));
    await onFields('HPEXPIRE large 50', ['big', ...fields]);
    await onFields('HPEXPIRE small 50', ['a']);
    await until('the fields are removed', async () => events.includes('del') && (await redis.hlen('large')) === 1);
    expect(events.slice(-3)).toEqual(['hexpire', 'hexpired', 'del']);
    expect([await redis.hgetall('large'), await redis.dbsize()]).toEqual([{ kept: '1' }, 1]);
  });

  test.each([3, 2_000])(
    'a hash of %i fields keeps their TTLs through RENAME, COPY, DUMP and RESTORE',
    async (count) => {
      await redis.hset('a', ...names(count).flatMap((field) => [field, 'value']));
      await onFields(`HPEXPIREAT a ${YEAR_2100_MS}`, ['field:1']);
      await redis.rename('a', 'b');
      await redis.copy('b', 'c');
      await redis.restore('d', 0, await redis.dumpBuffer('c'));
      expect(await onFields('HPEXPIRETIME d', ['field:0', 'field:1', 'none'])).toEqual([-1, YEAR_2100_MS, -2]);
    },
  );

  test('a library is callable at every node once it is loaded, and only one of concurrent loads wins', async () => {
    const clients = [1, 2, 3].map((node) => connect(node));
    const body = (i: number): string => `server.call('SET', keys[1], args[1]) server.call('INCR', 'calls') return ${i}`;
    const loads = await Promise.allSettled(
      clients.map((client, i) => client.function('LOAD', libraryOf('race', body(i)))),
    );
    const winners = loads.flatMap(({ status }, i) => (status === 'fulfilled' ? [i] : []));
    for (const client of clients) expect([await client.fcall('race', 1, 'key', 'value')]).toEqual(winners);
    expect(await redis.mget('key', 'calls')).toEqual(['value', '3']);
    const dump = await redis.functionBuffer('DUMP');
    await redis.function('FLUSH');
    await expect(clients[2]?.fcall('race', 0)).rejects.toThrow('Function not found');
    await redis.function('RESTORE', dump);
    await expect(redis.fcall_ro('race', 0)).rejects.toThrow('write flag');
  });

  test('a write pause blocks writes on other nodes until it is lifted', async () => {
    const [writer, reader] = [connect(2), connect(2)];
    await redis.client('PAUSE', 3_600_000, 'WRITE');
    const written = writer.incr('paused');
    await until('the write has arrived', async () => String(await reader.client('LIST')).includes('cmd=incr'));
    expect(await reader.get('paused')).toBeNull();
    expect(await reader.eval('#!lua flags=no-writes\nreturn 1', 0)).toBe(1);
    await connect(3).client('UNPAUSE');
    expect(await written).toBe(1);
    await redis.client('PAUSE', 20);
    expect(await writer.get('paused')).toBe('1');
  });

  test('a paused write is dropped when its client disconnects', async () => {
    const writer = connect();
    const isWaiting = async (): Promise<boolean> => (await redis.info('clients')).includes('blocked_clients:1');
    await redis.client('PAUSE', 3_600_000, 'WRITE');
    const written = Promise.allSettled([writer.decr('abandoned')]);
    await until('the write has arrived', isWaiting);
    writer.disconnect();
    await until('the connection is closed', async () => !(await isWaiting()));
    await redis.client('UNPAUSE');
    expect([await written, await redis.incr('abandoned')]).toMatchObject([[{ status: 'rejected' }], 1]);
  });

  test.each([
    [1, 3],
    [9, 1_100],
  ])('SWAPDB exchanges database 0 with %i, which has %i keys', async (database, count) => {
    const other = connect(2, database);
    const large = 'x'.repeat(count * 1_000);
    await other.mset([...names(count, 'key').flatMap((key) => [key, key]), 'large', large]);
    await other.rpush('both', ...names(300));
    await redis.hset('both', 'a', '1');
    await redis.pexpireat('both', YEAR_2100_MS);
    await redis.swapdb(0, database);
    expect([await redis.dbsize(), await redis.get('key:2'), await redis.strlen('large')]).toEqual([
      count + 2,
      'key:2',
      large.length,
    ]);
    expect([await redis.lrange('both', 0, -1), await redis.ttl('both')]).toEqual([names(300), -1]);
    expect([await other.keys('*'), await other.hgetall('both'), await other.pexpiretime('both')]).toEqual([
      ['both'],
      { a: '1' },
      YEAR_2100_MS,
    ]);
  });

  test('a Redis Cluster client reaches the keys of functions and of the newer commands', async () => {
    await redis.function('LOAD', libraryOf('routed', "return server.call('SETBIT', keys[1], 9, 1)"));
    const client = new Cluster([`redis://${cluster.planOf('n1').redisCluster}`]);
    try {
      for (const key of ['a', 'b', 'c']) {
        await client.fcall('routed', 1, key);
        await client.call('HSETEX', `${key}:hash`, 'PXAT', YEAR_2100_MS, 'FIELDS', 1, 'field', 'value');
        expect([
          await client.bitcount(key),
          await client.call('HPEXPIRETIME', `${key}:hash`, 'FIELDS', 1, 'field'),
          await client.pfadd(`${key}:visitors`, 'x'),
          await client.geoadd(`${key}:places`, 13, 52, 'x'),
        ]).toEqual([1, [YEAR_2100_MS], 1, 1]);
      }
    } finally {
      client.disconnect();
    }
  });

  test('a client with NO-TOUCH gets the same replies as others, and filters match it', async () => {
    const client = connect();
    await client.call('CLIENT', 'NO-TOUCH', 'ON');
    await client.mset('small', 'value', 'large', 'x'.repeat(2_000_000));
    expect([await client.get('small'), (await client.get('large'))?.length]).toEqual(['value', 2_000_000]);
    await expect(client.lrange('small', 0, 1)).rejects.toThrow('WRONGTYPE');
    const listed = await redis.call('CLIENT', 'LIST', 'FLAGS', 'T', 'NOT-DB', '3', 'IP', '127.0.0.1');
    expect(String(listed).match(/^id=\d+/gm)).toEqual([`id=${await client.client('ID')}`]);
  });

  test('libraries and field TTLs survive a crash of all nodes', async () => {
    await redis.function('LOAD', libraryOf('kept', 'return 7'));
    await redis.hset('hash', 'later', '1', 'soon', '2');
    await onFields(`HPEXPIREAT hash ${YEAR_2100_MS}`, ['later']);
    await onFields('HPEXPIRE hash 1000', ['soon']);
    disconnect();
    await Promise.all(cluster.founders.map((id) => cluster.node(id).kill()));
    await cluster.startAll(flags);
    redis = connect(3);
    await until('the field has expired', async () => (await redis.hlen('hash')) === 1);
    expect([await redis.fcall('kept', 0), await onFields('HPEXPIRETIME hash', ['later'])]).toEqual([7, [YEAR_2100_MS]]);
  });
});
