/** Tests on real clusters that requests above the size of one atomic step lose no write of another client. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, lastReply, pipeline } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES, startUnhurried } from './redis-cluster.js';

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const MEMBERS = range(6_000).map((i) => `user:${i}`.padEnd(36, '.'));

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let clients: RedisSocket[];
  let client: RedisSocket;
  let writer: RedisSocket;

  beforeAll(async () => {
    cluster = await startUnhurried(shape);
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
        const reply = await lastReply(writer, write.replace('#', `${i}`));
        if (typeof reply === 'number') acknowledged.push(i);
        // On a slow machine, a write can reach its deadline while it waits for the key.
        else expect(reply).toMatch(/^-TRYAGAIN /);
      }
    };
    await Promise.all([repeat(), work.finally(() => (isRunning = false))]);
    return acknowledged;
  }

  test('ZUNIONSTORE of a sorted set into itself succeeds beside a writer', async () => {
    await lastReply(client, ['ZADD', 'z', ...MEMBERS.flatMap((member) => ['8', member])]);
    const storing = lastReply(client, 'ZUNIONSTORE z 1 z WEIGHTS 0.5');
    const added = await writeDuring(storing, 'ZADD z 1 new#');
    expect(await storing).toBeGreaterThanOrEqual(MEMBERS.length);
    expect(await pipeline(client, ['ZCOUNT z 4 4', 'ZCOUNT z 0 1'])).toEqual([MEMBERS.length, added.length]);
  });

  test.each([
    ['SUNIONSTORE k k other', `SADD k ${MEMBERS.join(' ')}`, 'SADD k #', 'SISMEMBER k'],
    ['BITOP OR k k other', 'SETBIT k 10000000 1', 'SETBIT k # 1', 'GETBIT k'],
  ])('%s loses no write, and succeeds once the writer has stopped', async (command, fill, write, probe) => {
    await lastReply(client, fill);
    const storing = lastReply(client, command);
    const added = await writeDuring(storing, write);
    expect(await storing).toBeOneOf([expect.any(Number), expect.stringMatching(/^-TRYAGAIN .* nothing was changed/)]);
    expect(await lastReply(client, command)).toBeTypeOf('number');
    const found = await pipeline(
      client,
      added.map((i) => `${probe} ${i}`),
    );
    expect(found).toEqual(added.map(() => 1));
  });
});
