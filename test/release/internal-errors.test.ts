/** The commands about internal errors work while nodes run the last release that has no containment. */
import { expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { RAFT_OF_THREE, withRelease } from './release-scenario.js';
import { needsReleases, RELEASES } from './releases.js';

const OLD = RELEASES.find(({ release }) => release === '0.10.0')!;

test('status, quarantine and bug-report follow a cluster through its upgrade', needsReleases([OLD]), () =>
  withRelease(OLD, RAFT_OF_THREE, async (scenario) => {
    const at = (id: string, ...args: string[]) =>
      scenario.cli(['cluster', ...args, '--endpoints', scenario.planOf(id).client]);
    await scenario.startAll();
    await scenario.replace('n1', 'this build');
    await scenario.untilServing();
    for (const id of ['n1', 'n2']) {
      expect((await at(id, 'status')).stdout).toContain('HEALTHY');
      const { exitCode, stdout, stderr } = await at(id, 'bug-report');
      expect(exitCode).toBe(0);
      expect(JSON.parse(stdout)).toMatchObject({
        nodes: [{ settings: { mode: 'raft' } }, { version: OLD.release }, {}],
      });
      expect(stderr).toContain('lacks the details of n2: it runs an earlier release');
    }
    expect((await at('n2', 'quarantine')).stderr).toContain('a release without quarantines');
    expect((await at('n1', 'quarantine', 'lift', '--all')).stderr).toContain('need release 0.11.0 on all nodes');

    for (const id of ['n2', 'n3']) await scenario.replace(id, 'this build');
    await scenario.until('the version has risen', async () => {
      return (await scenario.status('n1'))?.clusterVersion === NEWEST_CLUSTER_VERSION;
    });
    expect((await at('n1', 'quarantine', 'lift', '--all')).stdout).toBe('nothing is quarantined\n');
  }),
);
