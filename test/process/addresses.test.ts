/** Tests machines that come and go at addresses that other nodes used or still remember. */
import { describe, expect, test } from 'vitest';
import { DcacheClient } from '../../src/index.js';
import { ProcessCluster, type ClusterShape } from '../support/process-cluster.js';
import { retryTransient } from '../support/retry-transient.js';
import { SCENARIO_TIMEOUT_MS } from './harness.js';

const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };
const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };

async function withClusters(shape: ClusterShape, run: (...clusters: ProcessCluster[]) => Promise<void>): Promise<void> {
  const clusters = [new ProcessCluster(shape), new ProcessCluster(shape)];
  try {
    await run(...clusters);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

describe.each([
  ['raft mode', RAFT],
  ['ecc mode', ECC],
])('in %s', (_, shape) => {
  test(
    'a new cluster on the address of a dead node stays separate from the old one',
    { timeout: SCENARIO_TIMEOUT_MS },
    () =>
      withClusters(shape, async (old, newer) => {
        if (old === undefined || newer === undefined) throw new Error('there are two');
        await old.startAll();
        const client = new DcacheClient({ endpoints: old.endpoints });
        await retryTransient(() => client.set('whose', 'old'));
        await old.node('n3').kill();
        await newer.plan('n1', 'n2');
        newer.plans.set('n3', old.planOf('n3'));
        // The old cluster keeps dialling that address while the new one bootstraps.
        await newer.start('n3');
        await Promise.all(['n1', 'n2'].map((id) => newer.start(id)));
        const { clusterId } = await newer.untilServing();

        const other = new DcacheClient({ endpoints: newer.endpoints });
        expect(await retryTransient(() => other.get('whose'))).toBeUndefined();
        await retryTransient(() => other.set('whose', 'young'));
        expect(await retryTransient(() => client.get('whose'))).toBe('old');
        const report = await old.status('n1');
        expect(report?.clusterId).not.toBe(clusterId);
        expect(report?.nodes.map(({ nodeId, up }) => [nodeId, up])).toEqual([
          ['n1', true],
          ['n2', true],
          ['n3', false],
        ]);
        await Promise.all([client.close(), other.close()]);
      }),
  );
});

test(
  'a cluster whose machines all have new addresses serves again, with its data',
  { timeout: SCENARIO_TIMEOUT_MS },
  () =>
    withClusters(RAFT, async (cluster) => {
      if (cluster === undefined) throw new Error('there are two');
      await cluster.startAll();
      const before = new DcacheClient({ endpoints: cluster.endpoints });
      await retryTransient(() => before.set('a', '1'));
      await before.close();
      for (const id of cluster.founders) cluster.node(id).signal('SIGTERM');
      await Promise.all(cluster.founders.map((id) => cluster.node(id).exited));

      await cluster.plan(...cluster.founders);
      await Promise.all(cluster.founders.map((id) => cluster.start(id)));
      await cluster.untilServing();
      const after = new DcacheClient({ endpoints: cluster.endpoints });
      expect(await after.get('a')).toBe('1');
      await after.close();
    }),
);
