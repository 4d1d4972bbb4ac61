/**
 * Tests atomicity: MULTI, WATCH and MSETNX where they differ from Redis, on keys in different hash slots, and scripts.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster | undefined;
  let client: RedisSocket;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    client = await RedisSocket.open(cluster.planOf('n1').redis);
  });
  afterAll(async () => {
    client.close();
    await cluster?.stop();
  });

  beforeEach(() => client.ask('FLUSHALL'));

  const ask = async (...lines: string[]): Promise<string[]> => {
    const replies = [];
    for (const line of lines) replies.push((await client.ask(...line.split(' '))).replaceAll('\r\n', ' ').trimEnd());
    return replies;
  };

  test('a transaction may use keys of several slots, and count them', async () => {
    expect(await ask('MULTI', 'SET a 1', 'INCR b', 'DBSIZE', 'EXEC')).toContain('*3 +OK :1 :2');
    expect((await ask('MULTI', 'SET a 1', 'INCR b', 'EXEC')).at(-1)).toBe('*2 +OK :2');
  });

  test('WATCH guards a write to another slot', async () => {
    await ask('SET a 1', 'SET b 2', 'WATCH a', 'MULTI', 'SET b moved');
    const [reply] = await ask('EXEC');
    expect(reply).toBe('*1 +OK');
    expect(await ask('GET b')).toEqual(['$5 moved']);
    expect(await ask('WATCH a', 'MULTI', 'SET a 2', 'FLUSHALL', 'EXEC')).toContain('*2 +OK +OK');
    expect(await ask('DBSIZE')).toEqual([':0']);
  });

  test('MSETNX sets all keys or none', async () => {
    expect(await ask('MSETNX new1 1 new2 2', 'MSETNX new3 3 new2 4', 'EXISTS new1 new2 new3')).toEqual([
      ':1',
      ':0',
      ':2',
    ]);
  });

  if (shape.mode === 'ecc') {
    const atClusterPort = (node: string): Promise<RedisSocket> =>
      RedisSocket.open(cluster?.planOf(node).redisCluster ?? '');

    test('the Redis Cluster port runs scripts, moves and watched transactions across hash slots', async () => {
      const socket = await atClusterPort('n1');
      const script = "redis.call('RPUSH', 'from', 1, 2) return redis.call('RPUSH', 'to', 3)";
      expect(await socket.ask('EVAL', script, '0')).toBe(':1\r\n');
      expect(await socket.ask('LMOVE', 'from', 'to', 'LEFT', 'LEFT')).toBe('$1\r\n1\r\n');
      expect(await socket.ask('WATCH', 'from', 'to')).toBe('+OK\r\n');
      for (const words of [['MULTI'], ['LLEN', 'from'], ['DEL', 'from', 'to']]) await socket.ask(...words);
      expect(await socket.ask('EXEC')).toBe('*2\r\n:1\r\n:2\r\n');
      socket.close();
    });

    test('of two concurrent RENAMENX of one key at the Redis Cluster port, one succeeds', async () => {
      const sockets = await Promise.all(['n1', 'n2'].map(atClusterPort));
      for (let round = 0; round < 20; round++) {
        await ask(`SET job${round} x`);
        const replies = await Promise.all(
          sockets.map((each, i) => each.ask('RENAMENX', `job${round}`, `taken${round}:${i}`)),
        );
        expect(replies.toSorted()).toEqual(['-ERR no such key\r\n', ':1\r\n']);
      }
      for (const each of sockets) each.close();
    });
  }

  test('a transaction may exceed one step, and WATCH guards it', async () => {
    const half = 'x'.repeat(600 * 1024);
    const large = ['MULTI', `SET {t}a ${half}`, `SET {t}b ${half}`, 'STRLEN {t}a', 'EXEC'];
    expect((await ask(...large)).at(-1)).toBe('*3 +OK +OK :614400');
    expect((await ask('DEL {t}a {t}b', 'WATCH {t}a', ...large)).at(-1)).toBe('*3 +OK +OK :614400');
    expect((await ask('WATCH {t}a', 'DEL {t}a {t}b', ...large)).at(-1)).toBe('*-1');
    expect(await ask('EXISTS {t}a {t}b')).toEqual([':0']);
  });

  test('a long pipeline that is sent as a transaction is executed in per-key order', async () => {
    const lines = Array.from({ length: 12_000 }, (_, i) => `INCR key:${i % 1_000}`);
    client.send(Buffer.concat(['MULTI', ...lines, 'EXEC'].map((line) => request(...line.split(' ')))));
    for (let i = 0; i < lines.length + 1; i++) await client.reply();
    const counts = (await client.reply()).trimEnd().split('\r\n').slice(1);
    expect(counts).toEqual(lines.map((_, i) => `:${1 + Math.floor(i / 1_000)}`));
  });

  test.each([
    ['of more commands than one step takes', 10_500, (i: number) => `RPUSH {q}a ${i}`],
    ['that names keys more often than that', 5_100, (i: number) => `SMOVE {q}b {q}c ${i}`],
  ])('the same holds for collections %s', async (what, count, lineOf) => {
    const lines = Array.from({ length: count }, (__, i) => lineOf(i));
    client.send(Buffer.concat(['MULTI', ...lines, 'EXEC'].map((line) => request(...line.split(' ')))));
    for (let i = 0; i < lines.length + 1; i++) await client.reply();
    const replies = (await client.reply()).trimEnd().split('\r\n').slice(1);
    expect(replies, what).toEqual(lines.map((line, i) => (line.startsWith('RPUSH') ? `:${i + 1}` : ':0')));
  });

  test('scripts that read and then write a counter lose no increment, on any node and with concurrent writers', async () => {
    const count = "local n = redis.call('GET', KEYS[1]) or 0 redis.call('SET', KEYS[1], n + 1) return n + 1";
    const clients = await Promise.all(
      Array.from({ length: 12 }, (__, i) => RedisSocket.open(cluster?.planOf(`n${1 + (i % 3)}`).redis ?? '')),
    );
    const work = clients.map(async (one, number) => {
      for (let i = 0; i < 20; i++) {
        const reply = (i + number) % 4 === 0 ? one.ask('INCR', 'counter') : one.ask('EVAL', count, '1', 'counter');
        expect(await reply).toMatch(/^:/);
      }
      one.close();
    });
    await Promise.all(work);
    expect(await ask('GET counter')).toEqual(['$3 240']);
  });

  test('a script that was loaded on one node is available on the others', async () => {
    const other = await RedisSocket.open(cluster?.planOf('n2').redis ?? '');
    const [, digest = ''] = (await client.ask('SCRIPT', 'LOAD', "return 'found'")).split('\r\n');
    expect(await other.ask('EVALSHA', digest, '0')).toBe('$5\r\nfound\r\n');
    expect(await other.ask('EVALSHA', 'f'.repeat(40), '0')).toMatch(/^-NOSCRIPT /);
    other.close();
  });
});
