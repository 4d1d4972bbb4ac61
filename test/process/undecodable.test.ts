/** Tests that a record which cannot be decompressed fails the requests that need it, and nothing else (I77 e). */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { fillCompressedForms, trainDictionary } from './compressed-data.js';
import { Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const execArgv = ['--require', join(import.meta.dirname, 'failing-decompression.cjs')];
const FAILURE = 'cannot be decompressed';
const SCRIPT = 'return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))';

/** The commands without their key. The first one reads the whole value. */
const STRING = ['GET', 'GETRANGE 5 9', 'SETRANGE 5 x', 'BITCOUNT', 'GETDEL', 'GETSET x', 'MGET other'];
const HASH = ['HGETALL', 'HGET f0', 'HINCRBY f0 1', 'HSCAN 0'];
const LIST = ['LRANGE 0 -1', 'LPOP', 'BLPOP 1', 'LMOVE other LEFT LEFT'];
const COMMANDS = Object.entries({
  string: [...STRING, 'APPEND x', 'INCR', 'RENAME other'],
  'paged string': STRING,
  'large string': STRING,
  'small hash': [...HASH, 'HLEN', 'HSET f9 x', 'HDEL f0', 'RENAME other'],
  'large hash': [...HASH, 'HSET f0 x', 'HDEL f0'],
  'large field': ['HGETALL', 'HGET f0'],
  'small list': LIST,
  'large list': LIST,
});

function wordsOf(line: string, key: string): [string, ...string[]] {
  const [name = '', ...args] = line.split(' ');
  return [name, key, ...args];
}

/** Returns the ways to run a command: alone, and in scripts and transactions of one or two partitions. */
function routesOf(
  redis: Redis,
  [name, key = '', ...args]: [string, ...string[]],
): Record<string, () => Promise<unknown>> {
  return {
    alone: () => redis.call(name, key, ...args),
    script: () => redis.eval(SCRIPT, 1, key, name, ...args),
    transaction: () =>
      redis
        .multi()
        .call(name, key, ...args)
        .exec(),
    'two partitions': () =>
      redis
        .multi()
        .incr('counter')
        .call(name, key, ...args)
        .exec(),
  };
}

test.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, async (_, shape) => {
  const scenario = new Scenario({ ...shape, execArgv });
  onTestFinished(() => scenario.close());
  await scenario.startAll();
  const clients = scenario.founders.map((id) => new Redis(scenario.planOf(id).redis, { retryStrategy: () => null }));
  onTestFinished(() => clients.forEach((client) => client.disconnect()));
  const redis = clients[0]!;
  await trainDictionary(scenario);
  await fillCompressedForms(scenario, redis);
  const readAll = (): Promise<unknown>[] => COMMANDS.map(([key, [line = '']]) => redis.call(...wordsOf(line, key)));
  const before = JSON.stringify(await Promise.all(readAll()));
  const fault = join(scenario.folder, 'undecodable');
  const beginFault = async (): Promise<void> => {
    // Each store caches the last few records that it has decompressed, so other records must displace them.
    for (const client of clients)
      await Promise.all(Array.from({ length: 1_000 }, (_key, i) => client.getrange(`sample ${i}`, 0, 0)));
    writeFileSync(fault, '');
  };
  await scenario.until('every key has a compressed record', async () => {
    await beginFault();
    const reads = await Promise.allSettled(readAll());
    rmSync(fault);
    return reads.every(({ status }) => status === 'rejected');
  });

  await beginFault();
  const unexpected = new Set<string>();
  for (const [key, lines] of COMMANDS) {
    for (const line of [...lines, 'DUMP', 'COPY other']) {
      for (const [route, run] of clients
        .slice(0, 2)
        .flatMap((client) => Object.entries(routesOf(client, wordsOf(line, key))))) {
        const outcome = await run().then(String, String);
        if (!outcome.includes(FAILURE)) unexpected.add(`${key}, ${line}, ${route}: ${outcome.slice(0, 120)}`);
        for (const node of scenario.founders.map((id) => scenario.node(id)))
          expect(
            node.running && !node.output.includes('the node failed'),
            `${[...unexpected].join('\n')}\n${node.output.slice(-3_000)}`,
          ).toBe(true);
      }
    }
  }
  expect([...unexpected]).toEqual([]);
  for (const key of ['string', 'large string'])
    await expect(scenario.client().get(key)).rejects.toMatchObject({ code: 'CHECKSUM_MISMATCH' });
  rmSync(fault);
  expect(JSON.stringify(await Promise.all(readAll())) === before, 'the failed requests have changed nothing').toBe(
    true,
  );

  await beginFault();
  expect(await redis.set('string', 'new')).toBe('OK');
  for (const [key] of COMMANDS) expect(await redis.del(key), key).toBe(1);
  const { nodes } = await scenario.untilServing();
  const reporter = nodes.find(({ compression }) => (compression?.undecodable ?? 0) > 0);
  expect(scenario.node(reporter?.nodeId ?? '').output).toContain(FAILURE);
});
