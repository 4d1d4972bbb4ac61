/** The scenario of the tests that open stored data directories. No earlier release runs. */
import { existsSync } from 'node:fs';
import { beforeAll, expect, test } from 'vitest';
import { takePorts, useDefaultLayout } from '../process/default-ports.js';
import { getText, setText } from '../process/harness.js';
import { NodeClocks } from '../support/node-clocks.js';
import { dump, expectKept, send } from './contents.js';
import { type ReleaseScenario, withThisBuild } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { archiveOf, clustersOf, STORED_BASE_PORT, unpack } from './stored-clusters.js';

/** The recorded nodes ran for at most this long after their dump. */
const SHUTDOWN_MS = 60_000;

/**
 * The gate opens every cluster of the newest release. Of each earlier release it opens one that was killed or stopped
 * at rest, and those kinds alternate. So a release adds only one cluster start to the gate.
 */
const STORED = RELEASES.flatMap((old, index) => {
  const atRest = clustersOf(old).filter(({ state }) => state === 'killed' || state === 'stopped');
  return clustersOf(old).map((cluster) => ({
    old,
    cluster,
    run: old === RELEASES.at(-1) || cluster === atRest[index % atRest.length] ? 'gate' : 'soak',
  }));
});

/** A clock that is behind the recording would count as set back, which shifts absolute expiry times (I34). */
function advanceClocksTo(scenario: ReleaseScenario, atMs: number): void {
  const wallMs = atMs - Date.now();
  if (wallMs <= 0 || process.platform !== 'linux') return;
  const clocks = new NodeClocks(scenario.folder);
  scenario.environmentOf = (id) => {
    const environment = clocks.environmentOf(id);
    clocks.set(id, { wallMs });
    return environment;
  };
}

export function testStoredClusters(run: 'gate' | 'soak'): void {
  beforeAll(() => takePorts(STORED_BASE_PORT));

  const selected = STORED.filter((stored) => stored.run === run);
  test.each(selected)('$cluster.name of $old.release keeps every key, and accepts writes', ({ old, cluster }) =>
    withThisBuild(cluster.shape, async (scenario) => {
      const archive = archiveOf(old, cluster);
      expect(existsSync(archive), 'run `npm run release:record`').toBe(true);
      const { atMs, entries, reads, replies } = unpack(scenario, archive);
      expect(entries.length).toBeGreaterThan(200);
      useDefaultLayout(scenario, cluster.shape.nodes, STORED_BASE_PORT);
      advanceClocksTo(scenario, atMs + SHUTDOWN_MS);
      await scenario.startAllUpgraded(cluster.flags);

      if (cluster.shape.mode === 'raft') expect(scenario.node('n1').stderr).toContain('state restored from a snapshot');
      if (cluster.state === 'reshaping') {
        await scenario.until('the reshape has ended', async () => {
          const map = (await scenario.status('n1'))?.map;
          return map?.k === 3 && map.reshape === undefined;
        });
      }
      expectKept(await dump(scenario), { atMs, entries: new Map(entries) });
      expect(await send(scenario, reads)).toEqual(replies);
      const client = scenario.client();
      if (cluster.state === 'full') await client.mdel(entries.slice(0, 200).map(([key]) => key));
      await setText(client, 'large', 'replaced');
      expect(await getText(client, 'large')).toBe('replaced');
    }),
  );
}
