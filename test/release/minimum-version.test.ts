/** Tests the upgrade of clusters below the minimum cluster version, which needs a stop of all nodes (I173). */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import { MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { setAll } from '../process/ecc-scenario.js';
import { readAll } from '../process/harness.js';
import { DCACHE, type NodeFlags } from '../support/process-cluster.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario, withRelease } from './release-scenario.js';
import { needsReleases, RELEASES, SUPPORTED_RELEASES } from './releases.js';

const SUPPORTED = SUPPORTED_RELEASES[0]!;
const TOO_OLD = RELEASES[RELEASES.indexOf(SUPPORTED) - 1]!;
const FIRST = RELEASES[0]!;
const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);
const WAYS_OUT = new RegExp(`rolling upgrade of all nodes to ${SUPPORTED.release} first, or stop all nodes`);

async function startFilled(scenario: ReleaseScenario): Promise<void> {
  await scenario.startAll();
  await scenario.untilReady(...scenario.founders);
  await setAll(
    scenario,
    await scenario.oldClient(),
    KEYS.map((key) => [key, key]),
  );
}

async function stop(scenario: ReleaseScenario, id: string): Promise<void> {
  const node = scenario.node(id);
  node.signal('SIGTERM');
  await node.exited;
}

/** Returns a digest of each file. The lock file of lmdb holds only the state of the processes that have it open. */
function digestsIn(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const files = names.filter((name) => statSync(join(folder, name)).isFile() && !name.endsWith('lock.mdb'));
  const digestOf = (name: string): string =>
    createHash('sha256')
      .update(readFileSync(join(folder, name)))
      .digest('hex');
  return Object.fromEntries(files.map((name) => [name, digestOf(name)]));
}

function newSecret({ folder }: ReleaseScenario): NodeFlags {
  writeFileSync(join(folder, 'secret'), randomBytes(32).toString('hex'));
  return { 'cluster-secret-file': 'secret' };
}

async function expectExit(scenario: ReleaseScenario, id: string, dataDir = `data-${id}`): Promise<void> {
  const node = scenario.spawn(`${id} on ${dataDir}`, scenario.startCommand(id, { 'data-dir': dataDir }), {}, DCACHE);
  expect((await node.exited).exitCode).not.toBe(0);
  expect(node.output.replaceAll(/\s+/g, ' ')).toMatch(WAYS_OUT);
}

describe.each([ECC_OF_THREE, RAFT_OF_THREE])('$mode mode', needsReleases([FIRST, TOO_OLD, SUPPORTED]), (shape) => {
  test.each([FIRST, TOO_OLD])('beside $release a node exits, and that release opens its directory again', (old) =>
    withRelease(old, shape, async (scenario) => {
      await startFilled(scenario);
      await stop(scenario, 'n3');
      const before = digestsIn(join(scenario.folder, 'data-n3'));
      await Promise.all([
        expectExit(scenario, 'n3').then(() => expectExit(scenario, 'n3', 'empty')),
        scenario.untilServing('n1', 'n2'),
      ]);
      expect(digestsIn(join(scenario.folder, 'data-n3'))).toEqual(before);
      expect(digestsIn(join(scenario.folder, 'empty'))).toEqual({});

      await scenario.start('n3');
      await scenario.untilReady(...scenario.founders);
      expect(await readAll(scenario, scenario.client('n3'), KEYS)).toEqual(KEYS);
    }),
  );

  test('a node exits beside the last release while an older member holds that back', () =>
    withRelease(TOO_OLD, shape, async (scenario) => {
      await prepareRelease(SUPPORTED);
      await startFilled(scenario);
      scenario.programOf = () => join(SUPPORTED.folder, 'bin/dcache');
      for (const id of ['n1', 'n2']) {
        await stop(scenario, id);
        await scenario.start(id);
        await scenario.untilReady(...scenario.founders);
      }
      await stop(scenario, 'n3');
      await expectExit(scenario, 'n3');
      expect((await scenario.status('n1'))?.clusterVersion).toBeLessThan(MIN_CLUSTER_VERSION);
    }));

  test('a majority rises to the minimum without its last member, which follows later', () =>
    withRelease(TOO_OLD, shape, async (scenario) => {
      await startFilled(scenario);
      expect((await scenario.cli(['cluster', 'stop'])).exitCode).toBe(0);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
      for (const id of scenario.founders) scenario.choose(id, 'this build');
      await Promise.all(['n1', 'n2'].map((id) => scenario.start(id)));
      expect(await scenario.untilServing('n1', 'n2')).toMatchObject({ clusterVersion: MIN_CLUSTER_VERSION });
      expect(await readAll(scenario, scenario.client('n1'), KEYS)).toEqual(KEYS);

      const old = scenario.spawn('n3, old', scenario.startCommand('n3', {}), {}, scenario.oldProgram);
      await old.waitForOutput('runs a release of dcache that is too old for its cluster');
      old.signal('SIGTERM');
      await old.exited;

      await scenario.start('n3');
      await scenario.untilReady(...scenario.founders);
      await scenario.until('the cluster has the newest version', async () => {
        return (await scenario.status('n3'))?.clusterVersion === NEWEST_CLUSTER_VERSION;
      });
      expect(await readAll(scenario, scenario.client('n3'), KEYS)).toEqual(KEYS);
    }));

  test('the directories of the first release open after a stop of all nodes', () =>
    withRelease(FIRST, shape, async (scenario) => {
      await startFilled(scenario);
      const { clusterId } = await scenario.untilServing();
      await scenario.killAll();
      for (const id of scenario.founders) scenario.choose(id, 'this build');
      await Promise.all(scenario.founders.map((id) => scenario.start(id)));
      // In ecc mode that release stored the members and the map, but no values.
      if (shape.mode === 'ecc') {
        await scenario.until('the loss is accepted', async () => {
          await scenario.cli(['cluster', 'recover', '--accept-data-loss', '--yes']);
          const groups = (await scenario.status('n1'))?.map?.groups;
          return groups?.every(({ lossGeneration }) => lossGeneration > 0);
        });
      }
      await scenario.untilReady(...scenario.founders);
      expect(await scenario.untilServing()).toMatchObject({ clusterId, clusterVersion: NEWEST_CLUSTER_VERSION });
      await scenario.client().set('new', 'value');
      const kept = shape.mode === 'ecc' ? KEYS.map(() => undefined) : KEYS;
      expect(await scenario.client().mget(['new', ...KEYS])).toEqual(['value', ...kept]);
    }));
});

describe.each([{ withSecret: false }, { withSecret: true }])('with %o', needsReleases([TOO_OLD]), ({ withSecret }) => {
  test('a proxy that accepts connections for a stopped member is not taken for an older node', () =>
    withRelease(TOO_OLD, RAFT_OF_THREE, async (scenario) => {
      await startFilled(scenario);
      await scenario.killAll();
      const proxy = createServer((socket) => socket.destroy());
      onTestFinished(() => void proxy.close());
      const { hostname, port } = new URL(`tcp://${scenario.planOf('n3').control}`);
      await once(proxy.listen(Number(port), hostname), 'listening');
      const flags = withSecret ? newSecret(scenario) : {};
      for (const id of ['n1', 'n2']) {
        scenario.choose(id, 'this build');
        await scenario.start(id, flags);
      }
      expect(await scenario.untilServing('n1', 'n2')).toMatchObject({ clusterVersion: MIN_CLUSTER_VERSION });
    }));
});

test('a node that has been given a secret exits beside older nodes without one', needsReleases([TOO_OLD]), () =>
  withRelease(TOO_OLD, RAFT_OF_THREE, async (scenario) => {
    await startFilled(scenario);
    await stop(scenario, 'n3');
    scenario.choose('n3', 'this build');
    const node = scenario.spawn('n3', scenario.startCommand('n3', newSecret(scenario)));
    await node.waitForOutput('may run an older release');
    expect((await node.exited).exitCode).not.toBe(0);
  }),
);
