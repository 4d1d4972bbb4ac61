/** Tests that under a partial partition every node either serves every key or says that it does not (I66). */
import { Cluster } from 'ioredis';
import { describe, expect, test } from 'vitest';
import { OPEN } from '../../src/bench/cluster/link-flow.js';
import { LinkProxies } from '../../src/bench/cluster/link-proxies.js';
import { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { ReportSource } from '../../src/admin/report-source.js';
import { fetchClusterReport } from '../../src/net/grpc/cluster-client.js';
import { healthOf } from '../../src/service/reports/status/health.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { requireBuild } from '../support/dist.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { MAX_WAIT_MS, until } from '../support/until.js';

const KEYS = Array.from({ length: 60 }, (_, i) => `key:${i}`);

/** The directions that are cut, among the leader (0) and the followers (1 and 2). */
const PARTITIONS: readonly (readonly [string, readonly (readonly [number, number])[]])[] = [
  [
    'between the followers',
    [
      [1, 2],
      [2, 1],
    ],
  ],
  ['from a follower to the leader', [[1, 0]]],
];

/** Returns undefined if the node closes the connection. */
async function sendOnce(address: string, ...command: string[]): Promise<string | undefined> {
  const socket = await RedisSocket.open(address);
  return socket
    .ask(...command)
    .catch(() => undefined)
    .finally(() => socket.close());
}

/** A node's `cluster_state` follows its health checks. The MSET is a transaction across all partitions. */
async function stateOf(cluster: SpawnedCluster, i: number): Promise<'serves' | 'declines' | 'fails'> {
  const info = await sendOnce(cluster.redisClusterEndpoints[i] ?? '', 'CLUSTER', 'INFO');
  if (info?.includes('cluster_state:fail') === true) return 'declines';
  const address = cluster.redisEndpoints[i] ?? '';
  const replies = await Promise.all(KEYS.map((key) => sendOnce(address, 'SET', key, 'v')));
  replies.push(await sendOnce(address, 'MSET', ...KEYS.flatMap((key) => [key, 'v'])));
  return replies.every((reply) => reply === '+OK\r\n') ? 'serves' : 'fails';
}

describe.each(SHAPES)('in %s', NEEDS_LINUX, (_, shape) => {
  test.each(PARTITIONS)(
    'a partition %s leaves two serving nodes, and none that falsely reports serving',
    async (_name, cuts) => {
      requireBuild();
      const cluster = await SpawnedCluster.start({ ...shape, code: shape.code }, { network: new LinkProxies() });
      const client = new Cluster(cluster.redisClusterEndpoints.map((address) => `redis://${address}`));
      client.on('error', () => undefined);
      try {
        const { nodes } = await cluster.untilFullyRedundant(MAX_WAIT_MS);
        const ids = nodes.toSorted((a, b) => Number(b.role === 'leader') - Number(a.role === 'leader'));
        const links = cuts.map(([from, to]) => [ids[from]?.nodeId ?? '', ids[to]?.nodeId ?? ''] as const);
        await client.set('before', 'the cut');
        for (const link of links) await cluster.network.set(...link, { type: 'held' });

        // Followers of raft mode do not need each other.
        const refusing = shape.mode === 'raft' && cuts.flat().every((end) => end !== 0) ? 0 : 1;
        await until('the health check matches actual availability', async () => {
          const found = await Promise.all(cluster.nodeIds.map((_id, i) => stateOf(cluster, i)));
          return !found.includes('fails') && found.filter((state) => state === 'declines').length === refusing;
        });
        await until('a cluster client writes every key', async () => {
          const results = await Promise.allSettled(KEYS.map((key) => client.set(key, 'w')));
          return results.every(({ status }) => status === 'fulfilled');
        });
        const expected = refusing > 0 ? 'DEGRADED' : 'HEALTHY';
        for (const address of cluster.endpoints) {
          const source = new ReportSource([address, ...cluster.endpoints], 5_000, (...args) =>
            fetchClusterReport(...args),
          );
          await until(
            `the status at ${address} is ${expected}`,
            async () => healthOf(await source.fetch()) === expected,
          );
        }

        for (const link of links) await cluster.network.set(...link, OPEN);
        await cluster.untilFullyRedundant(MAX_WAIT_MS);
        expect(await client.get('before')).toBe('the cut');
      } finally {
        client.disconnect();
        await cluster.stop();
      }
    },
  );
});
