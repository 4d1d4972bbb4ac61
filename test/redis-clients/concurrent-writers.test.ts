/** Tests on real clusters that requests above the size of one atomic step lose no write of another client. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, lastReply, pipeline, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const MEMBERS = range(6_000).map((i) => `user:${i}`.padEnd(36, '.'));

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let clients: RedisSocket[];
  let client: RedisSocket;
  let writer: RedisSocket;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    clients = await Promise.all(cluster.founders.map((id) => RedisSocket.open(cluster.planOf(id).redis)));
    [client, writer] = clients as [RedisSocket, RedisSocket];
  });
  afterAll(async () => {
    for (const each of clients) each.close();
    await cluster.stop();
  });
  beforeEach(() => client.ask('FLUSHALL'));

  /** Repeats a write, with its number in place of `#`, until `work` ends. Returns the acknowledged numbers. */
  async function writeDuring(work: Promise<Decoded>, write: string): Promise<number[]> {
    let isRunning = true;
    const acknowledged: number[] = [];
    const repeat = async (): Promise<void> => {
      for (let i = 0; isRunning || acknowledged.length === 0; i++) {
        expect(await lastReply(writer, write.replace('#', `${i}`))).toBeTypeOf('number');
        acknowledged.push(i);
      }
    };
    await Promise.all([repeat(), work.finally(() => (isRunning = false))]);
    return acknowledged;
  }

  test('ZUNIONSTORE of a sorted set into itself succeeds with a concurrent writer', async () => {
    await lastReply(client, ['ZADD', 'z', ...MEMBERS.flatMap((member) => ['8', member])]);
    const storing = lastReply(client, 'ZUNIONSTORE z 1 z WEIGHTS 0.5');
    const added = await writeDuring(storing, 'ZADD z 1 new#');
    expect(await storing).toBeGreaterThanOrEqual(MEMBERS.length);
    expect(await lastReply(client, 'ZCOUNT z 4 4')).toBe(MEMBERS.length);
    expect(await lastReply(client, 'ZRANGE z 0 1 BYSCORE')).toEqual(
      expect.arrayContaining(added.map((i) => `new${i}`)),
    );
  });

  const pushJobs = (count: number): Promise<Decoded[]> =>
    pipeline(
      client,
      range(count).map((i) => `RPUSH q ${`${i}`.padEnd(10_000, '.')}`),
    );
  const jobNumbers = (reply: Decoded): number[] =>
    scalarsOf(reply).flatMap((each) => (typeof each === 'string' && each.endsWith('.') ? Number.parseInt(each) : []));

  test('consumers that run LRANGE and LTRIM in a transaction get each job once', async () => {
    await pushJobs(125 * 2 * clients.length);
    const take = (socket: RedisSocket): Promise<Decoded> =>
      lastReply(socket, 'MULTI', 'LRANGE q 0 124', 'LTRIM q 125 -1', 'EXEC');
    const taken = await Promise.all(clients.map(async (socket) => [await take(socket), await take(socket)]));
    expect(jobNumbers(taken).sort((a, b) => a - b)).toEqual(range(125 * 2 * clients.length));
  });

  test('a transaction that reads and deletes a backlog loses no concurrent push', async () => {
    await pushJobs(500);
    const taking = lastReply(client, 'MULTI', 'LRANGE q 0 -1', 'DEL q', 'EXEC');
    const pushed = await writeDuring(taking, 'RPUSH q #.');
    const jobs = jobNumbers([await taking, await lastReply(client, 'LRANGE q 0 -1')]);
    expect(jobs.slice(0, 500)).toEqual(range(500));
    expect(jobs.slice(500).filter((job) => pushed.includes(job))).toEqual(pushed);
  });

  test('of two clients that rename the same large string, one succeeds', async () => {
    await lastReply(client, ['SET', 'k', 'v'.repeat(2_000_000)]);
    const replies = await Promise.all([lastReply(client, 'RENAME k a'), lastReply(writer, 'RENAME k b')]);
    expect(new Set(replies)).toEqual(new Set(['OK', '-ERR no such key']));
    expect(await lastReply(client, 'EXISTS k a b')).toBe(1);
  });

  test.each([
    ['SUNIONSTORE k k other', `SADD k ${MEMBERS.join(' ')}`, 'SADD k #', 'SISMEMBER k'],
    ['BITOP OR k k other', 'SETBIT k 10000000 1', 'SETBIT k # 1', 'GETBIT k'],
    ['APPEND k x', 'SETBIT k 64000000 1', 'SETBIT k # 1', 'GETBIT k'],
  ])('%s succeeds with a concurrent writer, and loses no write', async (command, fill, write, probe) => {
    await lastReply(client, fill);
    const storing = lastReply(client, command);
    const added = await writeDuring(storing, write);
    expect(await storing).toBeTypeOf('number');
    const found = await pipeline(
      client,
      added.map((i) => `${probe} ${i}`),
    );
    expect(found).toEqual(added.map(() => 1));
  });
});
