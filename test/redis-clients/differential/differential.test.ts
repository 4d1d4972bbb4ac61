/**
 * Sends the same seeded pipelines to a real Redis and to clusters of both modes, and compares every reply and the final contents. It fails
 * if redis-server is not installed.
 */
import { afterAll, beforeAll, describe, test } from 'vitest';
import { type RedisServers, redisVersion, startRedisServers } from '../../../src/bench/rivals/redis.js';
import { IS_EXHAUSTIVE } from '../../support/effort.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { seedsOf } from '../../support/seeds.js';
import { startKvrocks } from '../kvrocks.js';
import { needsServer, NEWER_SERVERS } from '../newer-servers.js';
import { SHAPES } from '../redis-cluster.js';
import { compareWorkload } from './compare-workload.js';
import { JsonWorkload } from './json-workload.js';
import { Workload } from './workload.js';

/** The gate's half still reaches three nodes and every newer server. */
const SEEDS = IS_EXHAUSTIVE ? seedsOf(12) : seedsOf(6, 7);
const PIPELINES_PER_SEED = 25;

let redis: RedisServers | undefined;

beforeAll(async () => {
  if (redisVersion() === undefined)
    throw new Error('the differential test needs redis-server 7.0 or later on the PATH');
  redis = await startRedisServers(0, new AbortController().signal);
});
afterAll(() => redis?.stop());

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
  });
  afterAll(() => cluster.stop());

  test.each(SEEDS)('seed %i gets the replies of Redis', (seed) => expectSameReplies(seed, new Workload(seed), redis));

  for (const [server, family] of [
    ['valkey', 'hash'],
    ['redis8', 'stream'],
  ] as const) {
    test(`newer commands get the replies of ${server}`, needsServer(NEWER_SERVERS[server]), async () => {
      const newer = await startRedisServers(0, new AbortController().signal, undefined, [], NEWER_SERVERS[server]);
      try {
        for (const seed of SEEDS.filter((each) => each % 4 === 0))
          await expectSameReplies(seed, new Workload(seed, ['key', family, family, server, server]), newer);
      } finally {
        await newer.stop();
      }
    });
  }

  test('JSON commands get the replies of Kvrocks', needsServer(NEWER_SERVERS.kvrocks), async () => {
    const kvrocks = await startKvrocks();
    try {
      for (const seed of SEEDS.slice(-1)) await expectSameReplies(seed, new JsonWorkload(seed), kvrocks);
    } finally {
      await kvrocks.stop();
    }
  });

  async function expectSameReplies(
    seed: number,
    workload: Workload | JsonWorkload,
    server: RedisServers | undefined,
  ): Promise<void> {
    const address = cluster.planOf(`n${1 + (Math.floor(seed / 2) % shape.nodes)}`).redis;
    const pipelines = Array.from({ length: PIPELINES_PER_SEED }, () => workload.nextPipeline());
    await compareWorkload(address, server, workload, pipelines);
  }
});
