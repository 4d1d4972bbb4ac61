/** Tests WATCH of missing keys on real clusters of both modes (I180). */
import { beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import type { Words } from './differential/workload.js';
import { SHAPES } from './redis-cluster.js';

const ABORTED = '*-1\r\n';
const LARGE = 'x'.repeat(2 * 1024 * 1024);
const lines = (...texts: string[]): readonly Words[] => texts.map((text) => text.split(' '));

/** What another client does to the watched key K, which is missing again afterwards. O is another key. */
const CREATIONS: Readonly<Record<string, readonly Words[]>> = {
  'a string': lines('SET K 1', 'DEL K'),
  'a hash': lines('HSET K a 1', 'HDEL K a'),
  'a list': lines('RPUSH K a', 'LPOP K'),
  'a pipeline of sets': lines('MSET K 1 O 1', 'UNLINK K O'),
  'a rename': lines('SADD O a', 'RENAME O K', 'RENAME K O'),
  'an expiry': lines('SET K 1', 'PEXPIREAT K 1'),
  'a flush': lines('SET K 1', 'FLUSHALL'),
  'one transaction': lines('MULTI', 'SET K 1', 'DEL K', 'EXEC'),
  'one transaction on a hash': lines('MULTI', 'HSET K a 1', 'HDEL K a', 'EXEC'),
  'one transaction on a list': lines('MULTI', 'RPUSH K a', 'LPOP K', 'EXEC'),
  'a document': lines('JSON.SET K $ 1', 'JSON.DEL K'),
  'one transaction across partitions': lines('MULTI', 'MSET O 1 O2 2 K 1', 'DEL K', 'EXEC'),
  'one staged transaction': [['MULTI'], ['SET', 'O', LARGE], ...lines('RPUSH K a', 'LPOP K', 'EXEC')],
  'one script': [['EVAL', "redis.call('ZADD', KEYS[1], 1, 'a') redis.call('ZPOPMIN', KEYS[1])", '1', 'K']],
  'a large value': [['SET', 'K', LARGE], ...lines('DEL K')],
};

const NO_CHANGES = lines(
  'DEL K',
  'SET K 1 XX',
  'EXPIRE K 9',
  'LPOP K',
  'HDEL K a',
  'HDEL K b',
  'SET O 1',
  'DEL O K',
  'FLUSHALL',
  'GET K',
);

const TRANSACTIONS: Readonly<Record<string, readonly Words[]>> = {
  'writes the key': lines('SET K mine'),
  'writes other keys': lines('SET R 1', 'RPUSH R2 a', 'INCR R3'),
  'only reads': lines('GET R', 'GET K'),
  'has no keys': lines('PING'),
  'is staged': [['SET', 'R', LARGE], ...lines('INCR R3')],
};

describe.each(SHAPES)('in %s', (_, shape) => {
  let sockets: readonly RedisSocket[];
  let cluster: ProcessCluster;
  let serial = 0;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    sockets = await Promise.all(cluster.founders.map((id) => RedisSocket.open(cluster.planOf(id).redis)));
    return () => {
      for (const socket of sockets) socket.close();
      return cluster.stop();
    };
  });

  /** Runs a case with new keys, at the next pair of nodes, and returns the reply to EXEC. */
  async function execAfter(others: readonly Words[], transaction: readonly Words[]): Promise<string> {
    const number = serial++;
    const [watcher, other] = [sockets[number % sockets.length]!, sockets[(number + 1) % sockets.length]!];
    const named = (words: Words): Words => words.map((word) => (/^[KOR]\d?$/.test(word) ? `${word}:${number}` : word));
    expect(await watcher.ask(...named(['WATCH', 'K', 'K2']))).toBe('+OK\r\n');
    // Pipelined commands on one key are batched.
    const isPipelined = number % 2 === 0;
    if (isPipelined) other.send(Buffer.concat(others.map((words) => request(...named(words)))));
    for (const words of others)
      expect(await (isPipelined ? other.reply() : other.ask(...named(words)))).not.toMatch(/^-/);
    for (const words of [['MULTI'], ...transaction]) await watcher.ask(...named(words));
    return watcher.ask('EXEC');
  }

  test.each(Object.entries(CREATIONS))('EXEC aborts after the key has come and gone by %s', async (_, creation) => {
    for (const [name, transaction] of Object.entries(TRANSACTIONS))
      expect(await execAfter(creation, transaction), name).toBe(ABORTED);
  });

  test.each(Object.entries(TRANSACTIONS))(
    'a transaction that %s runs while the key stays missing',
    async (_, commands) => {
      for (let i = 0; i < 6; i++)
        expect(await execAfter(NO_CHANGES, commands)).toMatch(new RegExp(`^\\*${commands.length}\r\n[^-]`));
    },
  );

  test('writes and deletions of other keys abort nothing', async () => {
    const busy = Array.from({ length: 200 }, (_, i) => `SET busy${i} 1\r\nDEL busy${i}\r\n`);
    const [watcher, other] = [sockets[0]!, sockets[1]!];
    for (let i = 0; i < 20; i++) {
      await watcher.ask('WATCH', `quiet${i}`);
      other.send(busy.join(''));
      for (const words of lines('MULTI', `SET quiet${i} 1`)) await watcher.ask(...words);
      expect(await watcher.ask('EXEC')).toBe('*1\r\n+OK\r\n');
      for (let left = 2 * busy.length; left > 0; left--) await other.reply();
    }
  });

  test('EXEC aborts if the key has come and gone while a node was away, at whichever node decides now', async () => {
    const keys = Array.from({ length: 12 }, (_, i) => `failover${i}`);
    const [first, away] = [cluster.planOf(cluster.founders[0]!).redis, cluster.node(cluster.founders.at(-1)!)];
    const watchers = await Promise.all(keys.map(() => RedisSocket.open(first)));
    for (const [i, watcher] of watchers.entries()) await watcher.ask('WATCH', keys[i]!);
    const load = (result: number): Promise<string> =>
      sockets[0]!.ask(
        'FUNCTION',
        'LOAD',
        'REPLACE',
        `#!lua name=l\nredis.register_function('f', function() return ${result} end)`,
      );
    await load(1);
    expect(await sockets.at(-1)!.ask('FCALL', 'f', '0')).toBe(':1\r\n');
    away.signal('SIGSTOP');
    for (const key of keys) {
      await expect.poll(() => sockets[0]!.ask('SET', key, '1'), { timeout: 60_000 }).toBe('+OK\r\n');
      await sockets[0]!.ask('DEL', key);
    }
    // Nor does that node run the function that was replaced meanwhile (I181).
    await expect.poll(() => load(2), { timeout: 60_000 }).toBe('$1\r\nl\r\n');
    const called = sockets.at(-1)!.ask('FCALL', 'f', '0');
    away.signal('SIGCONT');
    expect(await called).toMatch(/^(?::2\r\n|-(?:LOADING )?TRYAGAIN)/);
    for (const [i, watcher] of watchers.entries()) {
      for (const words of lines('MULTI', `SET ${keys[i]} mine`)) await watcher.ask(...words);
      expect(await watcher.ask('EXEC')).toBe(ABORTED);
      watcher.close();
    }
  });
});
