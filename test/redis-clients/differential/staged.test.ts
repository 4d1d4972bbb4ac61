/**
 * Runs the differential workload with every command as a staged batch, while another client writes to the same keys.
 */
import { afterAll, beforeAll, describe, test } from 'vitest';
import { type RedisServers, startRedisServers } from '../../../src/bench/rivals/redis.js';
import { pipeline } from '../../support/redis-replies.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { seedsOf } from '../../support/seeds.js';
import { SHAPES } from '../redis-cluster.js';
import { withConcurrentWriter, noOpWrite, rewrite, type StagingCluster, startStaging } from '../staging-cluster.js';
import { compareWorkload } from './compare-workload.js';
import { Workload } from './workload.js';

const SEEDS = seedsOf(6, 3);
const PIPELINES_PER_SEED = 10;

let redis: RedisServers | undefined;

beforeAll(async () => {
  redis = await startRedisServers(0, new AbortController().signal);
});
afterAll(() => redis?.stop());

describe.each(SHAPES)('in %s', (_, shape) => {
  let nodes: StagingCluster;

  beforeAll(async () => {
    nodes = await startStaging(shape);
  });
  afterAll(() => nodes.cluster.stop());

  test.each(SEEDS)('seed %i gets the replies of Redis', async (seed) => {
    const workload = new Workload(seed);
    // WATCH would notice a rewritten key, so a seed has either the one or the other.
    const rewrites = seed % 2 === 0;
    const pipelines = Array.from({ length: PIPELINES_PER_SEED }, () =>
      workload.nextPipeline().filter(([name]) => !rewrites || name !== 'WATCH'),
    );
    const address = nodes.staging[Math.floor(seed / 2) % nodes.staging.length] ?? '';
    const writer = await RedisSocket.open(nodes.ordinary);
    try {
      await pipeline(writer, workload.setup);
      const writes = workload.keys.map(rewrites ? rewrite : noOpWrite);
      await withConcurrentWriter(writer, writes, compareWorkload(address, redis, workload, pipelines));
    } finally {
      writer.close();
    }
  });
});
