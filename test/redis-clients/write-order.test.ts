/** Tests what a pipeline and a second client can see of each other (docs/internals/replication.md, I40). */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runs, IS_EXHAUSTIVE } from '../support/effort.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { until } from '../support/until.js';
import { SHAPES, someFollower } from './redis-cluster.js';

type Pipeline = readonly (readonly string[])[];

const times = (count: number, make: (i: number) => readonly string[]): Pipeline =>
  Array.from({ length: count }, (_, i) => make(i));

async function pipeline(client: RedisSocket, commands: Pipeline): Promise<readonly string[]> {
  client.send(Buffer.concat(commands.map((words) => request(...words))));
  const replies: string[] = [];
  while (replies.length < commands.length) replies.push((await client.reply()).trimEnd());
  expect(replies.filter((reply) => reply.startsWith('-'))).toEqual([]);
  return replies;
}

/** The writes to the data, the command that measures it, and its reply once the data is complete. */
const DATA: readonly [name: string, writes: (key: string) => Pipeline, probe: string, complete: number][] = [
  ['one SET', (key) => [['SET', key, 'x']], 'STRLEN', 1],
  ['one GETSET', (key) => [['GETSET', key, 'x']], 'STRLEN', 1],
  ['three RPUSH', (key) => times(3, (i) => ['RPUSH', key, `${i}`]), 'LLEN', 3],
  ['fifty HSET', (key) => times(50, (i) => ['HSET', key, `${i}`, 'x']), 'HLEN', 50],
  ['a SET of 2 MB', (key) => [['SET', key, 'x'.repeat(2_000_000)]], 'STRLEN', 2_000_000],
];

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;
  const sockets: RedisSocket[] = [];
  let rounds = 0;

  async function connect(id: string): Promise<RedisSocket> {
    const socket = await RedisSocket.open(cluster.planOf(id).redis);
    sockets.push(socket);
    return socket;
  }

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    // The first forwarded requests open the links between the nodes.
    for (const id of cluster.founders) {
      const client = await connect(id);
      for (let i = 0; i < 50; i++) await client.ask('RPUSH', `warm-up${i}`, 'x');
    }
  });
  afterAll(async () => {
    for (const socket of sockets) socket.close();
    await cluster.stop();
  });

  test('pipelined commands on one collection see each other, and one that is emptied loses its TTL', async () => {
    for (const id of cluster.founders) {
      const client = await connect(id);
      const send = (...lines: string[]): Promise<readonly string[]> =>
        pipeline(
          client,
          lines.map((line) => line.split(' ')),
        );
      await send('DEL queue ranks', 'RPUSH queue a b', 'EXPIRE queue 1000');
      expect(await send('LPOP queue', 'LPOP queue', 'LPOP queue', 'RPUSH queue c', 'RPUSH queue d')).toEqual([
        '$1\r\na',
        '$1\r\nb',
        '$-1',
        ':1',
        ':2',
      ]);
      expect(await send('TTL queue')).toEqual([':-1']);
      for (let from = 0; from < 600; from += 20)
        await pipeline(
          client,
          times(20, (i) => ['ZADD', 'ranks', `${((from + i) * 7) % 600}`, `m${from + i}`]),
        );
      expect(
        await send('ZREM ranks m0', 'ZREM ranks m1', 'ZRANK ranks m2', 'ZADD ranks -1 m2', 'ZRANK ranks m2'),
      ).toEqual([':1', ':1', ':12', ':0', ':0']);
    }
  });

  test.each(DATA)('a flag is never visible before %s', async (_name, writes, probe, complete) => {
    for (const [from, to] of [
      ['n1', 'n2'],
      ['n2', 'n3'],
    ] as const) {
      const [writer, reader] = [await connect(from), await connect(to)];
      for (let left = runs(20); left > 0; left--) {
        const prefix = shape.mode === 'raft' ? `${rounds++}` : `{${rounds++}}`;
        const [data, flag] = [`${prefix}data`, `${prefix}flag`];
        const observe = async (): Promise<string> => {
          while ((await reader.ask('EXISTS', flag)) === ':0\r\n');
          return reader.ask(probe, data);
        };
        const [seen] = await Promise.all([observe(), pipeline(writer, [...writes(data), ['SET', flag, '1']])]);
        expect(seen).toBe(`:${complete}\r\n`);
        await writer.ask('DEL', data);
      }
    }
  });

  test.each([
    ['a pipeline', [], []],
    ['a transaction', [['MULTI']], [['EXEC']]],
  ])('the body of a job exists when BRPOP delivers its id from %s', async (_name, before, after) => {
    const [producer, worker] = [await connect('n1'), await connect('n2')];
    for (let left = runs(100); left > 0; left--) {
      const [job, queue] = [`job${rounds}`, `queue${rounds++}`];
      const work = async (): Promise<string> => {
        expect(await worker.ask('BRPOP', queue, '0')).toContain(job);
        return worker.ask('HLEN', job);
      };
      const writes = [['DEL', job], ...times(2, (i) => ['HSET', job, `${i}`, 'x']), ['LPUSH', queue, job]];
      const [seen] = await Promise.all([work(), pipeline(producer, [...before, ...writes, ...after])]);
      expect(seen).toBe(':2\r\n');
    }
  });

  test.each([
    ['small', [8]],
    // Each of these sizes is read on another path.
    ['of changing size', [8, 20_000, 8, 100_000, 8, 1_200_000]],
  ])('pipelined reads never go back to an older value that is %s', async (_name, sizes) => {
    const key = `read${rounds++}`;
    const writer = await connect('n1');
    let written = 0;
    const write = (): Promise<string> =>
      writer.ask('SET', key, `${++written}`.padEnd(sizes[written % sizes.length] ?? 0));
    const read = async (id: string): Promise<void> => {
      const reader = await connect(id);
      while (written < runs(100)) {
        const replies = await pipeline(
          reader,
          times(16, () => ['GET', key]),
        );
        const seen = replies.map((reply) => Number(reply.split('\r\n')[1]));
        expect(Math.min(...seen)).toBeGreaterThan(0);
        expect(seen).toEqual(seen.toSorted((a, b) => a - b));
      }
    };
    const overwrite = async (): Promise<void> => {
      while (written < runs(100)) expect(await write()).toBe('+OK\r\n');
    };
    await write();
    await Promise.all([...cluster.founders.map(read), overwrite()]);
  });

  // The count depends on how many commands a node reads in a turn, so only nodes that all rounds have warmed up reach it.
  if (shape.mode === 'raft' && IS_EXHAUSTIVE) {
    test.each([
      ['INCR', 'leader'],
      ['INCR', 'follower'],
      ['HSET', 'leader'],
      ['HSET', 'follower'],
    ])('200 pipelined %s of one key take a few log entries at a %s', async (name, role) => {
      const leader = await cluster.leader();
      const client = await connect(role === 'leader' ? leader : await someFollower(cluster));
      const proposals = async (): Promise<number> => {
        const text = await (await fetch(`http://${cluster.planOf(leader).http}/metrics`)).text();
        return Number(/^dcache_raft_proposals_total\{result="accepted"\} (\d+)/m.exec(text)?.[1]);
      };
      const key = `counted${rounds++}`;
      const before = await proposals();
      const commands = times(200, (i) => (name === 'INCR' ? [name, key] : [name, key, `${i}`, 'x']));
      expect(await pipeline(client, commands)).toEqual(commands.map((_words, i) => `:${name === 'INCR' ? i + 1 : 1}`));
      await until('the metric counts the entries', async () => (await proposals()) > before);
      expect((await proposals()) - before).toBeLessThanOrEqual(5);
    });
  }
});
