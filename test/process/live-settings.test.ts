/** Changes the settings of real clusters. The tests of a mode share a cluster, in order. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { noise } from '../support/noise.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { runInProcess } from '../support/run-in-process.js';
import { until } from '../support/until.js';

const MIB = 1024 ** 2;
const VALUE_BYTES = 16_000;
const PERSISTENT_KEYS = Array.from({ length: 40 }, (_, i) => `lasting${i}`);

describe.each(SHAPES)('in %s', (_, shape) => {
  /** The reserves of the twelve ecc groups take about 20 MiB of it. */
  const lowBytes = (shape.mode === 'ecc' ? 32 : 4) * MIB;
  /** More values than fit under the low limit. */
  const many = shape.mode === 'ecc' ? 3_600 : 600;
  let cluster: ProcessCluster;
  let redis: Redis;
  let written = 0;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    redis = new Redis(cluster.planOf('n2').redis);
  });
  afterAll(async () => {
    redis.disconnect();
    await cluster.stop();
  });

  async function cli(...args: string[]): Promise<string> {
    const result = await runInProcess(['cluster', ...args, '-e', cluster.endpoints.join(',')], { cwd: cluster.folder });
    expect(result).toMatchObject({ exitCode: 0 });
    return result.stdout;
  }

  async function write(count: number): Promise<void> {
    for (let done = 0; done < count; done += 20)
      await Promise.all(
        Array.from({ length: 20 }, () => redis.set(`cached${written}`, noise(written++, VALUE_BYTES), 'EX', 3_600)),
      );
  }

  const connect = (): Promise<RedisSocket> => RedisSocket.open(cluster.planOf('n3').redis);

  test('lowering and raising the limit under load fails no request, and evicts no key without a TTL', async () => {
    await Promise.all(PERSISTENT_KEYS.map((key) => redis.set(key, key)));
    await write(many);
    const reader = await connect();
    const done = new AbortController();
    const read = async (): Promise<void> => {
      while (!done.signal.aborted)
        for (const key of PERSISTENT_KEYS) expect(await reader.ask('GET', key)).toContain(key);
    };
    const change = async (): Promise<void> => {
      await Promise.all([
        write(100),
        redis.call('CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru', 'maxmemory', lowBytes),
      ]);
      await until('the data fits the limit', async () => {
        await write(20);
        const { nodes = [] } = (await cluster.status('n1')) ?? {};
        return nodes.filter(({ capBytes, bytes }) => capBytes === lowBytes && bytes <= lowBytes).length === 3;
      });
      expect(await redis.dbsize()).toBeLessThan(0.7 * many);
      expect(await redis.dbsize()).toBeGreaterThan(many / 5);
      expect(await cli('config', 'maxmemory', '128mb')).toContain('128.0 MiB (set for the cluster)');
      await write(many);
      expect(await redis.dbsize()).toBeGreaterThan(many);
    };
    await Promise.all([read(), change().finally(() => done.abort())]);
    reader.close();
  });

  // Raft mode has no groups.
  if (shape.mode === 'ecc') {
    test('a limit that is too low for the number of groups is refused', async () => {
      await expect(redis.config('SET', 'maxmemory', '16mb')).rejects.toThrow('groups need at least');
    });
  }

  test('the threshold of the slow log applies to other nodes', async () => {
    const other = await connect();
    await redis.config('SET', 'slowlog-log-slower-than', '0');
    await other.ask('STRLEN', 'logged');
    expect(await other.ask('SLOWLOG', 'GET', '1')).toContain('logged');
    await cli('config', 'slowlog-log-slower-than', '-1');
    await other.ask('SLOWLOG', 'RESET');
    expect(await other.ask('SLOWLOG', 'LEN')).toBe(':0\r\n');
    other.close();
  });

  // The Redis port applies the timeout in the same way in both modes.
  if (shape.mode === 'raft') {
    test('the timeout exempts blocked, subscribed and monitoring clients', async () => {
      const exempt = await Promise.all([connect(), connect(), connect()]);
      const [blocked, subscriber, monitor] = exempt;
      const popped = blocked.ask('BLPOP', 'queue', '0');
      await Promise.all([subscriber.ask('SUBSCRIBE', 'news'), monitor.ask('MONITOR')]);
      const idle = await connect();
      await idle.ask('CONFIG', 'SET', 'timeout', '1');
      expect(await idle.rest()).toBe('');
      await cli('config', 'timeout', '--reset');
      const late = await connect();
      expect((await late.ask('CLIENT', 'LIST')).match(/\bid=/g)).toHaveLength(4);
      await late.ask('RPUSH', 'queue', 'job');
      expect(await popped).toContain('job');
      for (const client of [...exempt, late]) client.close();
    });
  }

  test('the settings and all keys outlive a restart of all nodes whose flags would evict', async () => {
    await cli('config', 'maxmemory-policy', '--reset');
    // The node has this value already, and the last one given counts.
    await redis.call('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru', 'maxmemory-policy', 'noeviction');
    const keys = await redis.dbsize();
    redis.disconnect();
    await cli('stop');
    await Promise.all(cluster.founders.map((id) => cluster.node(id).exited));
    await cluster.startAll({
      'max-memory': String(lowBytes),
      eviction: 'allkeys-lru',
    });
    redis = new Redis(cluster.planOf('n2').redis);
    await write(20);
    expect(await redis.dbsize()).toBe(keys + 20);
    expect(await cli('status')).toContain('memory limit: 128.0 MiB at n1, n2, n3\neviction policy: noeviction');
  });

  test('a limit below the data size, without eviction, rejects only growth', async () => {
    await cli('config', 'maxmemory', '--reset');
    await expect(write(many)).rejects.toThrow(/^OOM/);
    expect(await redis.mget(PERSISTENT_KEYS)).toEqual(PERSISTENT_KEYS);
    expect(await redis.del(PERSISTENT_KEYS)).toBe(PERSISTENT_KEYS.length);
    await redis.config('SET', 'maxmemory', '0');
    await write(20);
  });
});
