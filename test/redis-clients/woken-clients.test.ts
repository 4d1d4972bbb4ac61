/** Tests on real clusters that no client sees the state between a push and the pops of the clients that it wakes. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { type Decoded, lastReply, pipeline } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  let producer: RedisSocket;
  const opened: RedisSocket[] = [];

  async function connect(id: string): Promise<RedisSocket> {
    const socket = await RedisSocket.open(cluster.planOf(id).redis);
    opened.push(socket);
    return socket;
  }

  /** Resolves once the command is in the wait queue of its key. */
  async function block(id: string, line: string): Promise<{ readonly reply: Promise<Decoded> }> {
    const [socket, observer] = [await connect(id), await connect(id)];
    const reply = lastReply(socket, line);
    await expect.poll(() => observer.ask('INFO', 'clients')).toContain('blocked_clients:1');
    // This asks all nodes, on the links on which the client has joined the queue.
    await observer.ask('PUBSUB', 'NUMPAT');
    return { reply };
  }

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    producer = await connect('n1');
  });
  afterAll(async () => {
    for (const each of opened) each.close();
    await cluster.stop();
  });
  beforeEach(() => producer.ask('FLUSHALL'));

  test.each([
    ['RPUSH a job', 'BLPOP a 0'],
    ['ZADD a 1 job', 'BZPOPMIN a 0'],
    ['MULTI; SET b 1; RPUSH a job; EXEC', 'BLPOP a 0'],
    ["EVAL redis.call('RPUSH','a','job') 1 b", 'BLPOP a 0'],
    ['MULTI; SET b ~; RPUSH a job; EXEC', 'BLPOP a 0'],
    ['RPUSH b job; RENAME b a', 'BLPOP a 0'],
  ])('after %s the element has gone to %s', async (push, pop) => {
    const { reply } = await block('n2', pop);
    await pipeline(producer, push.replace('~', 'v'.repeat(1_100_000)).split('; '));
    expect(await lastReply(producer, 'EXISTS a')).toBe(0);
    expect(await reply).toContain('job');
  });

  test.each([
    ['RPUSH a job; LLEN a; LPOP a', 'BLPOP a 0', [1, 0, null]],
    ['LLEN a; RPUSH a job next; LRANGE a 0 -1', 'BLPOP a 0', [0, 2, ['next']]],
    ['RPUSH a job; DEL a', 'BLPOP b a 0', [1, 0]],
    ['RPUSH a job; EXISTS a b; LPOP b', 'BLMOVE a b LEFT LEFT 0', [1, 1, 'job']],
    ['ZADD a 1 job; ZCARD a; ZPOPMIN a', 'BZPOPMIN a 0', [1, 0, []]],
    ['SET a 1; DEL a; RPUSH a job; TYPE a', 'BLPOP a 0', ['OK', 1, 1, 'none']],
    ["EVAL redis.call('RPUSH','a','job') 2 b a; EVAL return(redis.pcall('LPOP','a')) 2 b a", 'BLPOP a 0', [null, null]],
    ['MULTI; RPUSH a job; LLEN a; EXEC; LLEN a', 'BLPOP a 0', ['OK', 'QUEUED', 'QUEUED', [1, 1], 0]],
  ])('the pipeline %s leaves the element to %s', async (lines, pop, replies) => {
    for (const id of cluster.founders) {
      const { reply } = await block('n2', pop);
      expect(await pipeline(await connect(id), lines.split('; '))).toEqual(replies);
      expect(await reply).toContain('job');
      await producer.ask('DEL', 'a');
    }
  });

  test.each(['LLEN a', 'EXISTS a', 'EXISTS b a', 'DEL a', 'LREM a 0 job'])(
    'a concurrent %s finds nothing, at any node',
    async (line) => {
      const { reply } = await block('n2', 'BLPOP a 0');
      const state = { isPushed: false };
      const observers = (await Promise.all(cluster.founders.map(connect))).map(async (socket) => {
        while (!state.isPushed) expect(await lastReply(socket, line)).toBe(0);
      });
      await Promise.all([...observers, lastReply(producer, 'RPUSH a job').then(() => (state.isPushed = true))]);
      expect(await reply).toContain('job');
    },
  );

  test('a concurrent transaction of one BLPOP takes nothing, at any node', async () => {
    const { reply } = await block('n2', 'BLPOP a 0');
    const state = { isPushed: false };
    const competitors = (await Promise.all(cluster.founders.map(connect))).map(async (socket) => {
      while (!state.isPushed)
        expect(await pipeline(socket, ['MULTI', 'BLPOP a 0', 'EXEC'])).toEqual(['OK', 'QUEUED', [null]]);
    });
    await Promise.all([...competitors, lastReply(producer, 'RPUSH a job').then(() => (state.isPushed = true))]);
    expect(await reply).toContain('job');
  });

  test.each(['c', 'a'])('an element has passed through two BLMOVE to %s', async (last) => {
    const moves = [await block('n2', 'BLMOVE a b LEFT LEFT 0'), await block('n3', `BLMOVE b ${last} LEFT LEFT 0`)];
    await lastReply(producer, 'RPUSH a job');
    expect(await pipeline(producer, [`LRANGE ${last} 0 -1`, 'EXISTS a b c'])).toEqual([['job'], 1]);
    expect(await Promise.all(moves.map(({ reply }) => reply))).toEqual(['job', 'job']);
  });
});
