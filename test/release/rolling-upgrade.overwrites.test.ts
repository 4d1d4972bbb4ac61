/** Tests an upgrade under overwrites, whose records go into holes. */
import { expect, onTestFinished, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { bufferCodec } from '../../src/client/codec.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { totalOf } from '../benchmarks/shared/bench-cluster.js';
import { RS_3_2 } from '../process/ecc-scenario.js';
import { OVERWRITTEN_BYTES, Overwrites } from '../process/load/overwrites.js';
import { withRelease } from './release-scenario.js';
import { NEEDS_RELEASES, SUPPORTED_RELEASES } from './releases.js';

const KEYS = 4_000;

test.each(SUPPORTED_RELEASES)('from $release: all values outlast two failures afterwards', NEEDS_RELEASES, (old) =>
  withRelease(old, RS_3_2, async (scenario) => {
    await scenario.startAll();
    await scenario.untilFullyRedundant();
    const client = new DcacheClient({ endpoints: scenario.endpoints, codec: bufferCodec, timeoutMs: 60_000 });
    onTestFinished(() => client.close());
    const load = new Overwrites(client);
    const pluggedBytes = async (): Promise<number> =>
      totalOf(await scenario.metrics(...scenario.founders), 'dcache_plugged_bytes_total');
    await load.fill(KEYS);
    load.start();
    try {
      for (const id of scenario.founders) {
        await load.untilOverwritten(1 / 8);
        await scenario.replace(id, 'this build');
        await scenario.untilReady(id);
      }
      await scenario.until('the cluster version is upgraded', async () => {
        return (await scenario.status('n1'))?.clusterVersion === NEWEST_CLUSTER_VERSION;
      });
      await scenario.untilFullyRedundant();
      await load.untilOverwritten(1);
      expect(await pluggedBytes()).toBeGreaterThan((KEYS * OVERWRITTEN_BYTES) / 4);
    } finally {
      await load.stop();
    }
    const scrub = await scenario.cli(['cluster', 'scrub', '--json', '--endpoints', scenario.endpoints.join()]);
    expect(JSON.parse(scrub.stdout.trim().split('\n').at(-1) ?? '')).toMatchObject({ mended: 0, unmended: 0 });
    await Promise.all(['n1', 'n2'].map((id) => scenario.node(id).kill()));
    expect(await load.violations()).toEqual([]);
  }),
);
