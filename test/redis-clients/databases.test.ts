/** Tests that applications which use separate databases on one cluster are isolated from each other. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

/** More than a flush of one database removes in one step. */
const MANY = 3_000;
const DATABASES = [0, 3, 9];

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster | undefined;
  let programs: readonly Redis[] = [];
  const portOf = (node: string): number => Number(cluster?.planOf(node).redis.split(':')[1]);

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    programs = DATABASES.map((db, i) => new Redis({ port: portOf(`n${i + 1}`), db }));
  });
  afterAll(async () => {
    for (const program of programs) program.disconnect();
    await cluster?.stop();
  });

  const sizes = (): Promise<readonly number[]> => Promise.all(programs.map((program) => program.dbsize()));
  const names = (program: Redis): Promise<readonly string[]> => program.keys('*');

  test('three clients use the same key names, and one of their databases is flushed', async () => {
    for (const [i, program] of programs.entries()) {
      const pipeline = program.pipeline();
      for (let key = 0; key < MANY; key++) pipeline.set(`key:${key}`, `${i}`);
      await pipeline.exec();
    }
    expect(await sizes()).toEqual([MANY, MANY, MANY]);
    const [first, second, third] = programs;
    expect(await second?.flushdb()).toBe('OK');
    expect(await sizes()).toEqual([MANY, 0, MANY]);
    expect(await Promise.all(programs.map((program) => program.get('key:7')))).toEqual(['0', null, '2']);
    expect((await names(programs[2]!)).length).toBe(MANY);
    expect(await first?.flushdb()).toBe('OK');
    expect(await sizes()).toEqual([0, 0, MANY]);
    expect(await third?.get('key:7')).toBe('2');
    expect(await third?.info('keyspace')).toBe(`# Keyspace\r\ndb9:keys=${MANY},expires=0,avg_ttl=0\r\n`);
    expect(await first?.flushall()).toBe('OK');
    expect(await sizes()).toEqual([0, 0, 0]);
  });

  test('the library sees database 0, and clears no other', async () => {
    const [first, second] = programs;
    const client = new DcacheClient({ endpoints: cluster?.endpoints ?? [] });
    await first?.set('fruit', 'cherry');
    await second?.set('fruit', 'plum');
    expect([await client.count(), await client.get('fruit')]).toEqual([1, 'cherry']);
    const found: string[] = [];
    for await (const key of client.keys()) found.push(key);
    expect(found).toEqual(['fruit']);
    expect(await client.flush()).toBe(1);
    expect(await sizes()).toEqual([0, 1, 0]);
    await client.close();
  });

  test('a random key can be any key, also when all share a hash slot', async () => {
    const third = programs[2]!;
    await third.mset(Object.fromEntries(Array.from({ length: 8 }, (_, i) => [`random:${i}`, '1'])));
    const found = new Set<string | null>();
    for (let i = 0; i < 1_000 && found.size < 4; i++) found.add(await third.randomkey());
    expect(found.size).toBe(4);
  });

  test('a script matches keys by pattern in its own database, including its own writes', async () => {
    const [first, second, third] = [programs[0]!, programs[1]!, programs[2]!];
    await Promise.all([first.set('found:0', '1'), second.set('found:3', '1')]);
    const script = `
      redis.call('INCR', KEYS[1])
      redis.call('DEL', 'found:a')
      redis.call('SET', 'found:c', 'more:*')
      local names = redis.call('KEYS', 'found:*')
      for _, name in ipairs(redis.call('KEYS', redis.call('GET', names[1]))) do table.insert(names, name) end
      table.sort(names)
      return names`;
    const [, names, runs] = await Promise.all([
      third.mset('found:a', '1', 'found:b', 'more:*', 'more:1', '1'),
      third.eval(script, 1, 'runs'),
      third.get('runs'),
    ]);
    expect([names, runs]).toEqual([['found:b', 'found:c', 'more:1'], '1']);
    expect(await first.eval("return redis.call('KEYS', 'found:*')", 0)).toEqual(['found:0']);
    expect(await third.eval("return redis.call('DEL', unpack(redis.call('KEYS', 'found:*')))", 0)).toBe(2);
    expect(await third.eval("return #redis.call('KEYS', 'found:*')", 0)).toBe(0);
  });

  test('a script may query many patterns and names, also those that follow from earlier ones', async () => {
    const third = programs[2]!;
    await third.mset('worker:599', '1', 'chain', '1');
    const many = "local n = 0 for i = 1, 600 do n = n + #redis.call('KEYS', 'worker:' .. i) end return n";
    expect(await third.eval(many, 1, 'chain')).toBe(1);
    const chained = "local p = 'chain' while #p < 50 and #redis.call('KEYS', p) > 0 do p = p .. '*' end return #p";
    expect(await third.eval(chained, 0)).toBe(50);
    await Promise.all(Array.from({ length: 600 }, (_, i) => third.set(`long:${i}`.padEnd(1_000, '.'), '1')));
    expect(await third.eval("return #redis.call('KEYS', 'long:*')", 0)).toBe(600);
  });

  test('a connection is listed with its database', async () => {
    const socket = await RedisSocket.open(cluster?.planOf('n1').redis ?? '');
    await socket.ask('SELECT', '12');
    expect(await socket.ask('CLIENT', 'INFO')).toMatch(/ db=12 /);
    await socket.ask('RESET');
    expect(await socket.ask('CLIENT', 'INFO')).toMatch(/ db=0 /);
    socket.close();
  });
});
