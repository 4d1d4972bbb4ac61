/** Tests deep pipelines of sets, and the client's `mset`, on real nodes (docs/internals/bulk-sets.md). */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { isRedundant, ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, decodeReply, lastReply, pipeline } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';

const COUNT = 300;
let cluster: ProcessCluster;

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const sets = (prefix: string, value: string, count = COUNT): string[] =>
  times(count, (i) => `SET ${prefix}${i} ${value}`);
const gets = (prefix: string, count = COUNT): string[] => times(count, (i) => `GET ${prefix}${i}`);
const distinct = (replies: readonly Decoded[]): Decoded[] => [...new Set(replies)];

async function connect(id = 'n1', port: 'redis' | 'redisCluster' = 'redis'): Promise<RedisSocket> {
  const socket = await RedisSocket.open(cluster.planOf(id)[port]);
  onTestFinished(() => socket.close());
  return socket;
}

/** Each round overwrites and reads the same keys, so a command that overtakes a run changes a reply. */
async function expectOrder(socket: RedisSocket, prefix: string): Promise<void> {
  const rounds = times(4, (round) => [
    ...sets(prefix, `old${round}`),
    ...sets(prefix, `${round}`),
    `INCR ${prefix}${COUNT - 1}`,
    ...gets(prefix, COUNT - 1).reverse(),
  ]);
  const expected = times(4, (round) => [
    ...times(2 * COUNT, () => 'OK'),
    round + 1,
    ...times(COUNT - 1, () => `${round}`),
  ]);
  expect(await pipeline(socket, rounds.flat())).toEqual(expected.flat());
}

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }, { 'max-memory': '64mb' });
  await cluster.until('the cluster is redundant', async () => {
    const report = await cluster.status('n1');
    return report !== undefined && isRedundant(report);
  });
});
afterAll(() => cluster.stop());

test('the commands of a pipeline keep their order at both ports', async () => {
  await expectOrder(await connect(), 'order');
  for (const id of cluster.founders) {
    const socket = await connect(id, 'redisCluster');
    const replies = await pipeline(socket, sets(`${id}:`, 'v'));
    expect(distinct(replies.map((reply) => String(reply).split(' ')[0]!)).sort()).toEqual(['-MOVED', 'OK']);
    const read = await pipeline(await connect(), gets(`${id}:`));
    expect(read).toEqual(replies.map((reply) => (reply === 'OK' ? 'v' : null)));
    if (replies[0] === 'OK') await expectOrder(socket, `{${id}:0}`);
  }
});

test('the sets of a run and of an mset share versions, because they share log entries', async () => {
  const client = new DcacheClient({ endpoints: cluster.endpoints });
  onTestFinished(() => client.close());
  await client.set('first', 'v');
  const keys = times(2_000, (i) => `mset${i}`);
  const versions = await client.mset([[keys[0]!, 'overwritten'], ...keys.map((key) => [key, key] as const)]);
  expect(new Set(versions).size).toBeLessThan(keys.length / 10);
  expect(await client.mget(keys)).toEqual(keys);
  // The last key's version is its own, although its reply was shared.
  expect((await client.getWithVersion(keys.at(-1)!))?.version).toBe(versions.at(-1));
});

test('each set publishes its event, and invalidates tracking clients', async () => {
  const [writer, subscriber, tracker] = [await connect(), await connect('n2'), await connect('n3')];
  await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'E$');
  onTestFinished(async () => void (await (await connect()).ask('CONFIG', 'SET', 'notify-keyspace-events', '')));
  await subscriber.ask('SUBSCRIBE', '__keyevent@0__:set');
  await pipeline(tracker, ['HELLO 3', 'CLIENT TRACKING ON', 'GET event77']);
  expect(distinct(await pipeline(writer, sets('event', 'v')))).toEqual(['OK']);
  const keys = new Set<Decoded | undefined>();
  while (keys.size < COUNT) keys.add((decodeReply(await subscriber.reply()) as Decoded[])[2]);
  expect(keys).toEqual(new Set(times(COUNT, (i) => `event${i}`)));
  expect(await tracker.reply()).toMatch(/invalidate[^]*event77/);
});

test('each set gets its own reply when the cache fills up', async () => {
  const socket = await connect();
  const value = 'x'.repeat(4_000);
  await socket.ask('CONFIG', 'SET', 'compression', 'off', 'maxmemory-policy', 'noeviction');
  for (let round = 0; ; round++) {
    const replies = await pipeline(socket, sets(`full${round}:`, value));
    if (replies.every((reply) => reply === 'OK')) continue;
    expect(replies.filter((reply) => reply !== 'OK' && !String(reply).startsWith('-OOM'))).toEqual([]);
    const found = await pipeline(
      socket,
      times(COUNT, (i) => `EXISTS full${round}:${i}`),
    );
    expect(found).toEqual(replies.map((reply) => Number(reply === 'OK')));
    break;
  }
  expect(await lastReply(socket, 'FLUSHALL')).toBe('OK');
});

test('pipelines get no error from a failover, and keep their order without replicas', async () => {
  const socket = await connect();
  await cluster.until('the flush has freed memory', async () =>
    (await pipeline(socket, sets('freed', 'v'))).every((reply) => reply === 'OK'),
  );
  await Promise.all([expectOrder(socket, 'failover'), cluster.node('n3').kill()]);
  await expectOrder(socket, 'degraded');
  await expectOrder(await connect('n2'), 'failover');
});
