/**
 * Runs the matrix against Valkey 9 and against both Redis ports of both modes, and compares how `keyspace_hits` and
 * `keyspace_misses` of the node that was asked grow. MATRIX_ROWS=REGEXP selects rows, and MATRIX_STRIDE=1 runs all their
 * cases instead of a sample.
 */
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startRedisServers } from '../../../src/bench/rivals/redis.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { RedisSocket } from '../../support/redis-socket.js';
import type { Words } from '../differential/workload.js';
import { needsServer, NEWER_SERVERS, newerServerFor } from '../newer-servers.js';
import { SHAPES } from '../redis-cluster.js';
import { startStaging } from '../staging-cluster.js';
import type { Case, Row } from './cases.js';
import { REQUESTED } from './differences.js';
import { batchesOf, send } from './observe.js';
import { LIBRARY, SCRIPT } from './rows.js';

/** The growth of the counters for each row and context. */
type Counts = Readonly<Record<string, string>>;

/** Valkey reads a set a second time if SPOP takes all of it, and only that read counts. */
const isKnownDifference = ({ text }: Row): boolean => text === 'SPOP K 9';

const hasValkey = ({ text }: Row): boolean => (newerServerFor(text) ?? 'valkey') === 'valkey';
const ROWS = REQUESTED.filter((row) => hasValkey(row) && !isKnownDifference(row));

const withCases = (rows: readonly Row[], isWanted: (each: Case, i: number) => boolean): readonly Row[] =>
  rows.map((row, index) => ({ ...row, cases: row.cases.filter((each, i) => isWanted(each, index + i)) }));

const STRIDE = process.env.MATRIX_STRIDE === undefined ? undefined : Number(process.env.MATRIX_STRIDE);

/** Takes a sample of the cases. The stride is coprime to the number of contexts. */
const sampled = (stride: number): readonly Row[] => withCases(ROWS, (_, i) => i % (STRIDE ?? stride) === 0);

/** Moves the keys out of their common hash slot, and gives them other names than those of the original rows. */
function scattered(rows: readonly Row[]): readonly Row[] {
  const untag = (lines: readonly Words[]): readonly Words[] =>
    lines.map((words) => words.map((word) => word.replace(/^\{(\w+)\}/, '$1:')));
  return rows.map((row) => ({
    ...row,
    text: `${row.text} (scattered)`,
    cases: row.cases.map((each) => ({ ...each, setup: untag(each.setup), pipeline: untag(each.pipeline) })),
  }));
}

const HAVE_SEVERAL_KEYS = ROWS.filter(({ command }) => command.includes('O'));
const ORDINARY = [...sampled(5), ...scattered(withCases(HAVE_SEVERAL_KEYS, (_, i) => (i + 1) % (STRIDE ?? 5) === 0))];
const STAGED = sampled(23);

async function counters(socket: RedisSocket): Promise<readonly [hits: number, misses: number]> {
  const [, hits, misses] = /keyspace_hits:(\d+)\s+keyspace_misses:(\d+)/.exec(await socket.ask('INFO', 'stats')) ?? [];
  return [Number(hits), Number(misses)];
}

async function countRow(socket: RedisSocket, { text, cases }: Row): Promise<[string, string][]> {
  await send(
    socket,
    cases.flatMap(({ setup }) => setup),
  );
  const counts: [string, string][] = [];
  let before = await counters(socket);
  for (const batch of batchesOf(cases)) {
    await send(
      socket,
      batch.flatMap(({ pipeline }) => pipeline),
    );
    const after = await counters(socket);
    const name = `${text} | ${batch.map(({ state }) => state).join(' ')} | ${batch[0]?.context}`;
    counts.push([name, `${after[0] - before[0]} hits, ${after[1] - before[1]} misses`]);
    before = after;
  }
  return counts;
}

/**
 * The nodes work concurrently, because each counts only for its own clients.
 * @param ownerOf Returns the address to which a row must be sent.
 */
async function count(
  addresses: readonly string[],
  rows: readonly Row[],
  ownerOf = (_socket: RedisSocket, _row: Row, i: number): Promise<string | undefined> =>
    Promise.resolve(addresses[i % addresses.length]),
): Promise<Counts> {
  const sockets = await Promise.all(addresses.map((address) => RedisSocket.open(address)));
  try {
    await sockets[0]!.ask('FLUSHALL');
    await sockets[0]!.ask('FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
    const owners: (string | undefined)[] = [];
    for (const [i, row] of rows.entries()) owners.push(await ownerOf(sockets[0]!, row, i));
    const work = async (socket: RedisSocket, at: number): Promise<[string, string][]> => {
      await socket.ask('SCRIPT', 'LOAD', SCRIPT);
      const counts: [string, string][] = [];
      for (const row of rows.filter((_, i) => owners[i] === addresses[at]))
        counts.push(...(await countRow(socket, row)));
      return counts;
    };
    return Object.fromEntries((await Promise.all(sockets.map(work))).flat());
  } finally {
    for (const socket of sockets) socket.close();
  }
}

function differences(actual: Counts, expected: Counts): readonly string[] {
  return Object.entries(expected)
    .filter(([name, counts]) => actual[name] !== counts)
    .map(([name, counts]) => `${name} | dcache: ${actual[name]} | Valkey: ${counts}`);
}

/** The Redis Cluster port has only database 0. */
const AT_CLUSTER_PORT = sampled(11).filter(({ command }) => command[0] !== 'MOVE' && !command.includes('DB'));

async function inValkey(rows: readonly Row[]): Promise<Counts> {
  const valkey = await startRedisServers(0, new AbortController().signal, undefined, [], NEWER_SERVERS.valkey);
  return count([`127.0.0.1:${valkey.ports[0]}`], rows).finally(() => valkey.stop());
}

describe.each(SHAPES)('in %s', (_, shape) => {
  const valkey = needsServer(NEWER_SERVERS.valkey);
  let cluster: ProcessCluster;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    return () => cluster.stop();
  });

  const addressesOf = (port: 'redis' | 'redisCluster'): readonly string[] =>
    cluster.founders.map((id) => cluster.planOf(id)[port]);

  test('hits and misses are those of Valkey, also across partitions', valkey, async () => {
    expect(differences(await count(addressesOf('redis'), ORDINARY), await inValkey(ORDINARY))).toEqual([]);
  });

  test('so are those of the Redis Cluster port', valkey, async () => {
    const addresses = addressesOf('redisCluster');
    const ownerOf = async (socket: RedisSocket, { tag }: Row): Promise<string | undefined> =>
      /^-MOVED \d+ (\S+)/.exec(await socket.ask('DEL', tag))?.[1] ?? addresses[0];
    const counts = await count(addresses, AT_CLUSTER_PORT, ownerOf);
    expect(differences(counts, await inValkey(AT_CLUSTER_PORT))).toEqual([]);
  });

  test('a read that Valkey lacks is a hit if its key exists', async () => {
    const isRead = ({ command }: Row): boolean =>
      COMMANDS.get(command[0]!.toLowerCase())?.flags.includes('readonly') === true;
    const rows = REQUESTED.filter((row) => !hasValkey(row) && isRead(row) && !/;| O /.test(row.text));
    const alone = withCases(rows, ({ context }) => context === 'alone' || context === 'script');
    const counts = Object.entries(await count(addressesOf('redis'), alone));
    const expected = (name: string): string => (name.includes('| missing |') ? '0 hits, 1 misses' : '1 hits, 0 misses');
    expect(counts.filter(([name, actual]) => actual !== expected(name))).toEqual([]);
  });

  /** Sends each line alone, and returns the growth of the counters. */
  async function growth(socket: RedisSocket, lines: readonly string[]): Promise<readonly number[]> {
    const before = await counters(socket);
    for (const line of lines) expect(await socket.ask(...line.split(' ')), line).not.toMatch(/^-/);
    return (await counters(socket)).map((after, i) => after - before[i]!);
  }

  async function connect(port: 'redis' | 'redisCluster', at = 0): Promise<RedisSocket> {
    const socket = await RedisSocket.open(addressesOf(port)[at]!);
    onTestFinished(() => socket.close());
    return socket;
  }

  test('a command counts once, however many requests it takes', async () => {
    const setup = await connect('redis');
    await setup.ask('MSET', 'large', 'x'.repeat(3_000_000), 'medium', 'x'.repeat(5_000), 'weight:a', '1');
    await setup.ask('RPUSH', 'long', 'x'.repeat(2_000_000));
    await setup.ask('SADD', 'members', 'a', 'b');
    for (const at of [0, 1, 2]) {
      const socket = await connect('redis', at);
      expect(await growth(socket, ['GET large', 'DUMP large', 'LRANGE long 0 -1', 'MGET large none'])).toEqual([4, 1]);
      expect(await growth(socket, Array<string>(9).fill('GETEX medium EX 900'))).toEqual([9, 0]);
      expect(await growth(socket, [`MGET medium${' none'.repeat(3_000)}`])).toEqual([1, 3_000]);
      expect(await growth(socket, ['SORT members BY weight:*'])).toEqual([2, 1]);
      expect(await growth(socket, ['MULTI', 'DBSIZE', 'SET a 1', 'DBSIZE', 'DEL a', 'EXEC'])).toEqual([0, 0]);
      expect(await growth(socket, ["EVAL return(redis.call('EXISTS','medium','none')) 0"])).toEqual([1, 1]);
      expect(await socket.ask('EVAL', "return redis.call('EXISTS', '')", '0')).toBe(':0\r\n');
    }
  });

  test('commands that span slots count at the Redis Cluster port', async () => {
    const setup = await connect('redis');
    await setup.ask('SADD', 'left', 'a');
    await setup.ask('ZADD', 'ranks', '1', 'a');
    await setup.ask('SET', 'text', 'a');
    const socket = await connect(
      'redisCluster',
      shape.mode === 'ecc' ? 0 : cluster.founders.indexOf(await cluster.leader()),
    );
    expect(await growth(socket, ['MGET text left none', 'EXISTS text none'])).toEqual([3, 2]);
    expect(await growth(socket, ['SUNION left none', 'ZUNION 3 ranks left none'])).toEqual([3, 2]);
  });

  test('CONFIG RESETSTAT resets the statistics of INFO, but not the metrics', async () => {
    const socket = await connect('redis');
    const misses = async (): Promise<number> => {
      const text = await (await fetch(`http://${cluster.planOf(cluster.founders[0]!).http}/metrics`)).text();
      return Number(/^dcache_gets_total\{.*"miss".*\} (\d+)/m.exec(text)?.[1]);
    };
    const before = await misses();
    await growth(socket, ['LRANGE none 0 -1', 'SET here 1', 'GET here']);
    await socket.ask('CONFIG', 'RESETSTAT');
    const stats = await socket.ask('INFO', 'stats');
    for (const name of [
      'keyspace_hits',
      'keyspace_misses',
      'expired_keys',
      'evicted_keys',
      'total_connections_received',
    ])
      expect(stats).toContain(`${name}:0\r\n`);
    expect(await misses()).toBe(before + 1);
  });

  test('staged commands count like those of Valkey', valkey, async () => {
    const staged = await startStaging(shape);
    const counts = await count(staged.staging, STAGED).finally(() => staged.cluster.stop());
    expect(differences(counts, await inValkey(STAGED))).toEqual([]);
  });
});
