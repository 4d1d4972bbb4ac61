/** Tests commands and scripts above the size of one atomic step on real clusters, through every node. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, decodeReply, lastReply, pipeline, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const MIB = 2 ** 20;
const COUNT = 100_000;
/** Together they have more than 1 MiB. */
const NAMES: readonly string[] = Array.from({ length: COUNT }, (_, i) => `element:${i}`);
const SCORED: readonly string[] = NAMES.flatMap((name, i) => [`${i}`, name]);
const PAIRS: readonly string[] = NAMES.flatMap((name, i) => [name, `${i}`]);
const LAST = `element:${COUNT - 1}`;

/** Sends a command with more arguments than a function call can have. */
function send(socket: RedisSocket, head: string, elements: readonly string[]): void {
  const words = head.split(' ').concat(elements);
  socket.send(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
}

async function ask(socket: RedisSocket, head: string, elements: readonly string[]): Promise<Decoded> {
  send(socket, head, elements);
  return decodeReply(await socket.reply());
}

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let clients: RedisSocket[];
  let one: RedisSocket;
  let two: RedisSocket;
  let three: RedisSocket;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    clients = await Promise.all(cluster.founders.map((id) => RedisSocket.open(cluster.planOf(id).redis)));
    [one, two, three] = clients as [RedisSocket, RedisSocket, RedisSocket];
  });
  afterAll(async () => {
    for (const each of clients) each.close();
    await cluster.stop();
  });
  beforeEach(() => one.ask('FLUSHALL'));

  test.each([
    ['SADD', 'SREM', 'SCARD', NAMES],
    ['HSET', 'HDEL', 'HLEN', PAIRS],
    ['ZADD', 'ZREM', 'ZCARD', SCORED],
  ])('%s and %s accept 100,000 elements', async (add, remove, count, elements) => {
    expect(await ask(two, `${add} k`, elements)).toBe(COUNT);
    expect(await lastReply(two, `${count} k`)).toBe(COUNT);
    expect(await ask(three, `${remove} k`, ['missing', ...NAMES.slice(1)])).toBe(COUNT - 1);
    expect(await lastReply(three, `${count} k`)).toBe(1);
  });

  test('pushes keep their order, and a pipelined command waits for them', async () => {
    send(one, 'RPUSH k', NAMES);
    send(one, 'LINDEX k -1', []);
    expect([await one.reply(), await one.reply()].map(decodeReply)).toEqual([COUNT, LAST]);
    expect(await ask(two, 'LPUSH k', NAMES)).toBe(2 * COUNT);
    expect(await lastReply(three, 'LRANGE k 0 -1')).toEqual([...NAMES.toReversed(), ...NAMES]);
  });

  test('options apply to every element, and the last of two values wins', async () => {
    await pipeline(one, [`ZADD z -1 element:0 1000000 ${LAST}`]);
    expect(await ask(one, 'ZADD z XX LT CH', SCORED)).toBe(1);
    expect(await ask(two, 'HMSET h', [...PAIRS, 'element:0', 'again'])).toBe('OK');
    expect(await pipeline(three, ['ZCARD z', 'HGET h element:0'])).toEqual([2, 'again']);
  });

  test('few elements may exceed one step together', async () => {
    const values = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(400_000));
    expect(
      await ask(
        one,
        'HSET h',
        values.flatMap((value, i) => [`${i}`, value]),
      ),
    ).toBe(4);
    expect(await ask(two, 'RPUSH l', values)).toBe(4);
    const members = NAMES.slice(0, 100).flatMap((name, i) => [`${(i * 37) % 10}`, name.padStart(16 * 1024)]);
    expect(await ask(three, 'ZADD z', members)).toBe(100);
  });

  test('an invalid last element is refused before anything is written', async () => {
    expect(await ask(one, 'ZADD k', [...SCORED, 'x', 'y'])).toBe('-ERR value is not a valid float');
    expect(await ask(one, 'HSET k', [...PAIRS, 'x'])).toMatch(/^-ERR wrong number of arguments/);
    expect(await ask(one, 'SADD k', [...NAMES, 'x'.repeat(17 * MIB)])).toMatch(/^-ERR an element has 17825792 bytes/);
    expect(await pipeline(one, ['EXISTS k', 'SET k v'])).toEqual([0, 'OK']);
    for (const head of ['SADD k', 'RPUSH k']) expect(await ask(two, head, NAMES)).toMatch(/^-WRONGTYPE/);
  });

  test.each([
    ['HSET k f', 'HGETALL k', 16],
    ['SADD k', 'SPOP k', 3],
    ['RPUSH k', 'BLPOP k 0', 3],
    ['ZADD k 1', 'ZPOPMIN k', 3],
    ['XADD k * f', 'XRANGE k - +', 3],
  ])('%s and %s move an element of %i MiB between nodes', async (add, read, mebibytes) => {
    const element = 'end'.padStart(mebibytes * MIB, 'abcdefg');
    for (const [writer, reader] of [
      [one, two],
      [two, three],
    ] as const) {
      await ask(writer, add, [element]);
      const reply: unknown[] = [await lastReply(reader, read)];
      expect(reply.flat(3).includes(element)).toBe(true);
    }
  });

  test('a script reads a string of 16 MiB and returns it', async () => {
    const value = `${'x'.repeat(16 * MIB - 3)}end`;
    await ask(one, 'SET {k}s', [value]);
    const run = (socket: RedisSocket, name: string, text: string): Promise<Decoded> =>
      lastReply(socket, [name, text, '2', '{k}s', '{k}n']);
    const get = "redis.call('GET', KEYS[1])";
    for (const each of clients) {
      for (const name of ['EVAL', 'EVAL_RO']) expect((await run(each, name, `return ${get}`)) === value).toBe(true);
      const parts = `return {redis.call('STRLEN', KEYS[1]), redis.call('GETRANGE', KEYS[1], -4, -1)}`;
      expect(await run(each, 'EVAL', parts)).toEqual([16 * MIB, 'xend']);
    }
    expect(await run(two, 'EVAL', `return redis.call('INCRBY', KEYS[2], #(${get} .. '!'))`)).toBe(16 * MIB + 1);
    const queued = ['EVAL', `return #${get}`, '1', '{k}s'];
    expect(await lastReply(three, 'WATCH {k}n', 'MULTI', queued, 'DEL {k}n', 'EXEC')).toEqual([16 * MIB, 1]);
  });

  test('a script reads and writes strings of any size', async () => {
    await lastReply(one, `SETRANGE {k}huge ${32 * MIB} x`);
    const text = "redis.call('APPEND', KEYS[1], 'y') return redis.call('GET', KEYS[1]):sub(-2)";
    expect(await lastReply(two, ['EVAL', text, '1', '{k}huge'])).toBe('xy');
    expect(await lastReply(one, 'STRLEN {k}huge')).toBe(32 * MIB + 2);
  });

  test('an endless script is killed from any node, and then has no effect', async () => {
    for (const killer of [two, three]) {
      const reply = lastReply(one, ['EVAL', "redis.call('SET', KEYS[1], 1) while true do end", '1', '{k}n']);
      await expect.poll(() => killer.ask('SCRIPT', 'KILL'), { timeout: 30_000 }).toBe('+OK\r\n');
      expect(await reply).toMatch(/Script killed by user/);
    }
    expect(await lastReply(one, 'EXISTS {k}n')).toBe(0);
  });

  test('a large command publishes the events of Redis, once', async () => {
    const subscriber = await RedisSocket.open(cluster.planOf('n1').redis);
    clients.push(subscriber);
    await one.ask('CONFIG', 'SET', 'notify-keyspace-events', 'EA');
    for (const each of clients)
      await expect.poll(() => each.ask('CONFIG', 'GET', 'notify-keyspace-events')).toContain('E');
    await subscriber.ask('PSUBSCRIBE', '__keyevent@0__:*');
    await ask(two, 'ZADD {k}a', SCORED.slice(0, 40_000));
    await pipeline(two, [
      'ZUNIONSTORE {k}b 1 {k}a',
      'COPY {k}b {k}c',
      'ZREMRANGEBYSCORE {k}c 0 12000',
      'ZPOPMIN {k}c 20000',
      'SET {k}c end',
    ]);
    const events: string[] = [];
    while (events.at(-1) !== 'set {k}c') {
      const [, , channel, key] = scalarsOf(decodeReply(await subscriber.reply()));
      events.push(`${String(channel).split(':')[1]} ${key}`);
    }
    expect(events).toEqual([
      'zadd {k}a',
      'zunionstore {k}b',
      'copy_to {k}c',
      'zremrangebyscore {k}c',
      'zpopmin {k}c',
      'del {k}c',
      'set {k}c',
    ]);
  });
});
