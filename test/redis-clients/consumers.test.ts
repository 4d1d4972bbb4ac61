/** Tests consumers on real clusters: a large reply crosses nodes, and a queue drains at the memory limit. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, lastReply, pipeline, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const isOom = (reply: Decoded): boolean => typeof reply === 'string' && reply.startsWith('-OOM');
const idsIn = (reply: Decoded): string[] =>
  scalarsOf(reply).flatMap((each) => (/^\d+-\d+$/.test(String(each)) ? [String(each)] : []));
const times = <Item>(count: number, item: Item): Item[] => Array.from({ length: count }, () => item);

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let clients: RedisSocket[];
  let client: RedisSocket;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape, {
      'max-memory': '48mb',
      compression: 'off',
    });
    clients = await Promise.all(cluster.founders.map((id) => RedisSocket.open(cluster.planOf(id).redis)));
    client = await RedisSocket.open(cluster.planOf('n1').redis);
    for (const each of [client, ...clients]) expect(await lastReply(each, 'SELECT 8')).toBe('OK');
  });
  afterAll(async () => {
    for (const each of [client, ...clients]) each.close();
    await cluster.stop();
  });
  beforeEach(() => client.ask('FLUSHALL'));

  /** Writes ever smaller values until the smallest is refused. */
  async function fillMemory(): Promise<void> {
    let key = 0;
    for (const bytes of [10_000, 100]) {
      const set = (): string => `SET filler${key++} ${'.'.repeat(bytes)}`;
      while (!(await pipeline(client, Array.from({ length: 1_000 }, set))).every(isOom));
    }
  }

  test('a reply of 4 MB reaches a client at every node', async () => {
    await pipeline(client, times(40, `XADD s * f ${'.'.repeat(100_000)}`));
    for (const [i, each] of clients.entries()) {
      expect(
        idsIn(await lastReply(each, `XGROUP CREATE s g${i} 0`, `XREADGROUP GROUP g${i} c STREAMS s >`)),
      ).toHaveLength(40);
    }
  });

  test('at the memory limit consumers work, producers are rejected, and the reserve is bounded', async () => {
    const isEcc = shape.mode === 'ecc';
    const backlog = 30_000;
    const add = ['EVAL', "for i = 1, 500 do redis.call('XADD', KEYS[1], '*', 'f', i) end", '1', 's'];
    await pipeline(client, [...times(backlog / 500, add), 'XGROUP CREATE s g 0', 'SET lock 1']);
    await pipeline(client, times(50, `RPUSH waiting ${'.'.repeat(2_000)}`));
    await fillMemory();

    const produce = `XADD s * f ${'.'.repeat(100_000)}`;
    const move = "return redis.call('RPUSH', KEYS[2], redis.call('LPOP', KEYS[1]))";
    const producers = Promise.all(clients.map((each) => pipeline(each, times(1, produce))));
    const replies = await pipeline(client, [
      'XREADGROUP GROUP g ann COUNT 500 STREAMS s >',
      'XAUTOCLAIM s g ben 0 0 JUSTID',
      'XREADGROUP GROUP g ben STREAMS s 0',
      ['EVAL', move, '2', 'waiting', 'active'],
      ['EVAL', "#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], 1)", '1', 'allowed'],
      'LMOVE waiting active LEFT RIGHT',
      'EXPIRE lock 1000',
      'RENAME active a-longer-name',
    ]);
    expect((await producers).flat().filter((reply) => !isOom(reply))).toEqual([]);
    // These free memory, which a waiting producer could take.
    replies.push(...(await pipeline(client, ['LPOP waiting 10', 'XGROUP DELCONSUMER s g ben'])));
    expect(replies.filter((reply) => typeof reply === 'string' && reply.startsWith('-'))).toEqual([]);

    if (isEcc) {
      expect(await lastReply(client, 'XREADGROUP GROUP g ann STREAMS s >')).toMatch(/^-OOM.* use a smaller count/);
      expect(await lastReply(client, 'XPENDING s g')).toContain(400);
    }
    // Each acknowledgement returns to the reserve what its read has taken.
    for (let delivered = 500; delivered < backlog; delivered += 2_950) {
      const ids = idsIn(await lastReply(client, 'XREADGROUP GROUP g ann COUNT 2950 STREAMS s >'));
      expect(ids, `after ${delivered} entries`).toHaveLength(2_950);
      expect(await lastReply(client, ['XACK', 's', 'g', ...ids])).toBe(ids.length);
    }

    const grow = [
      'EVAL',
      "redis.call('DEL', KEYS[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])",
      '2',
      'none',
      'grows',
    ];
    let grownBytes = 0;
    while (!isOom(await lastReply(client, [...grow, '.'.repeat(10_000)]))) grownBytes += 10_000;
    expect(grownBytes).toBeLessThan(5_000_000);
    expect(await lastReply(client, 'LPOP waiting')).toHaveLength(2_000);
  });

  const names = Array.from({ length: 30_000 }, (_, i) => `member:${i}`);
  const popInScript = ['EVAL', "return #redis.call('ZPOPMIN', KEYS[1], 25000) / 2", '1', 'q'];
  test.each([
    ['noeviction', 'a pop in a script', ['ZADD', 'q', ...names.flatMap((name) => ['0', name])], popInScript],
    ['volatile-lru', 'a pop in a script', ['ZADD', 'q', ...names.flatMap((name) => ['0', name])], popInScript],
    ['noeviction', 'SREM', ['SADD', 'q', ...names], ['SREM', 'q', ...names.slice(5_000)]],
    ['volatile-lru', 'DEL', ['MSET', ...names.flatMap((name) => [name, 'v'])], ['DEL', ...names.slice(5_000)]],
  ])('in a full store under %s, %s removes all that it is asked to', async (policy, _, create, remove) => {
    expect(await lastReply(client, `CONFIG SET maxmemory-policy ${policy}`)).toBe('OK');
    await lastReply(client, create);
    await fillMemory();
    expect(await lastReply(client, remove)).toBe(25_000);
  });
});
