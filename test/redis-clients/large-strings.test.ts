/** Compares commands on large bitmaps and full HyperLogLogs with a real Redis, also after a node has failed. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { startRedisServers } from '../../src/bench/rivals/redis.js';
import { patterned } from '../core/store/store-fixture.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { SHAPES } from './redis-cluster.js';

const BYTES = 4 * 2 ** 20;
const BITMAPS = ['dense', 'a', 'b', 'c'];

describe.each(SHAPES)('in %s', (_, shape) => {
  const random = new Prng(1);
  const someBit = (): number => random.below(8 * BYTES);
  let cluster: ProcessCluster;
  let servers: Awaited<ReturnType<typeof startRedisServers>>;
  let ours: Redis;
  let theirs: Redis;

  async function same(work: (client: Redis) => Promise<unknown>): Promise<void> {
    const [actual, expected] = await Promise.all([work(ours), work(theirs)]);
    if (actual instanceof Buffer && expected instanceof Buffer) expect(actual.equals(expected)).toBe(true);
    else expect(actual).toEqual(expected);
  }

  async function sameReplies(...lines: string[]): Promise<void> {
    await Promise.all(
      lines
        .map((line) => line.split(' '))
        .map(([name = '', ...args]) => same((client) => client.callBuffer(name, args))),
    );
  }

  beforeAll(async () => {
    [cluster, servers] = await Promise.all([
      ProcessCluster.start(shape),
      startRedisServers(0, new AbortController().signal),
    ]);
    ours = new Redis(`redis://${cluster.planOf('n1').redis}`);
    theirs = new Redis(servers.ports[0] ?? 0);
    await same((client) => client.set('dense', Buffer.from(patterned(BYTES, 3))));
  });
  afterAll(async () => {
    for (const client of [ours, theirs]) client.disconnect();
    await Promise.all([cluster.stop(), servers.stop()]);
  });

  test.each(BITMAPS)('pipelined bits of the large bitmap %s are written, counted and found', async (key) => {
    await sameReplies(...Array.from({ length: 300 }, () => `SETBIT ${key} ${someBit()} 1`));
    await sameReplies(`BITFIELD ${key} INCRBY i64 32740 -7`, `GETBIT ${key} 32770`, `GET ${key}`);
    await sameReplies(`BITCOUNT ${key}`, `BITCOUNT ${key} 13 -13 BIT`, `BITPOS ${key} 1 ${someBit()} -1 BIT`);
  });

  test('a watched transaction changes large bitmaps and their TTLs across partitions', async () => {
    for (const expires of [true, false, true]) {
      const commands = BITMAPS.flatMap((key) => [
        ['setbit', key, someBit(), 1],
        ...(expires ? [['expireat', key, 4e9 + someBit()]] : []),
      ]);
      await same((client) => client.watch('a').then(() => client.multi(commands).exec()));
      await sameReplies(...BITMAPS.flatMap((key) => [`BITCOUNT ${key}`, `EXPIRETIME ${key}`]));
    }
  });

  test('BITOP combines large bitmaps', async () => {
    await sameReplies('BITOP XOR result dense a missing', 'GET result', 'BITOP NOT result b', 'BITCOUNT result');
  });

  test('a HyperLogLog has the bytes and counts of Redis, from sparse to dense', async () => {
    for (let round = 0; round < 30; round++) {
      const elements = Array.from(
        { length: round === 29 ? 120_000 : 100 },
        () => `${'e'.repeat(random.below(20))}${someBit()}`,
      );
      await same((client) => client.call('PFADD', ['seen', ...elements]));
      await sameReplies('GET seen', 'PFCOUNT seen missing', 'PFMERGE all seen', 'GET all');
    }
  });

  test('LCS compares strings that take many time slices', async () => {
    const text = (): string => Array.from({ length: 400 }, someBit).join('');
    await sameReplies(`MSET x ${text()} y ${text()}`, 'LCS x y', 'LCS x y IDX MINMATCHLEN 2 WITHMATCHLEN');
  });

  test('bitmaps are read and changed after a node has failed', async () => {
    await cluster.node('n2').kill();
    await expect.poll(() => Promise.all(BITMAPS.map((key) => ours.persist(key))), { timeout: 60_000 }).toBeDefined();
    for (const key of BITMAPS) await sameReplies(`GETBIT ${key} 32770`, `SETBIT ${key} ${someBit()} 1`, `GET ${key}`);
  });
});
