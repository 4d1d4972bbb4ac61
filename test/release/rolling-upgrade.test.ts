/** Tests that a rolling upgrade from the last release loses no data. replaced-package.test.ts upgrades five nodes. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { Contention } from '../process/load/contention.js';
import { Load } from '../process/load/load.js';
import { Transactions } from '../process/load/transactions.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { agreedMaster, masterAt } from '../support/sentinel-queries.js';
import { ECC_OF_THREE, RAFT_OF_THREE, withRelease, type Program, type ReleaseScenario } from './release-scenario.js';
import { needsReleases, type Release, SUPPORTED_RELEASES } from './releases.js';

const CLIENT_TIMEOUT_MS = 60_000;

interface VersionReport {
  readonly clusterVersion: number;
  readonly heldBackBy: readonly string[];
}

/** Reads the cluster version as an operator's script would. */
async function versionOf(scenario: ReleaseScenario, queried: string): Promise<VersionReport> {
  return scenario.until('the status request succeeds', async () => {
    const answer = await scenario.cli(['cluster', 'status', '--json', '--endpoints', scenario.planOf(queried).client]);
    return answer.exitCode === 0 && (JSON.parse(answer.stdout) as VersionReport);
  });
}

/**
 * Stops the node, and checks that the earlier release is refused instead of it, both by its peers and by the data
 * directory.
 */
async function expectRefusal(scenario: ReleaseScenario, id: string): Promise<void> {
  const node = scenario.node(id);
  node.signal('SIGTERM');
  await node.exited;
  scenario.choose(id, 'old release');
  const start = (name: string, dataDir: string): ReturnType<ReleaseScenario['spawn']> =>
    scenario.spawn(name, scenario.startCommand(id, { 'data-dir': dataDir }), {}, scenario.oldProgram);

  const onOwnDataDir = start(`${id}, old, on its folder`, `data-${id}`);
  // A release that reads journals finds the newer records there, before it reads the Raft log.
  const refusal = /the log is of cluster version|start the release that wrote them/;
  await scenario.until('the old release refuses the directory', () => refusal.test(onOwnDataDir.output));
  expect((await onOwnDataDir.exited).exitCode).not.toBe(0);

  const onEmptyDataDir = start(`${id}, old, on an empty folder`, `empty-${id}`);
  await onEmptyDataDir.waitForOutput('runs a release of dcache that is too old for its cluster');
  await onEmptyDataDir.kill();

  scenario.choose(id, 'this build');
  await scenario.start(id);
  await scenario.untilReady(id);
}

/** A node of the earlier release states the first cluster version until it has applied the log. */
async function rejoinEmpty(scenario: ReleaseScenario, id: string): Promise<void> {
  const node = scenario.node(id);
  node.signal('SIGTERM');
  await node.exited;
  rmSync(join(scenario.folder, `data-${id}`), { recursive: true });
  await scenario.start(id);
  await scenario.untilFullyRedundant();
}

/**
 * Nodes are named in the order of their replacement. The second to last is rolled back once, while the last one still
 * allows that.
 */
async function upgrade(scenario: ReleaseScenario, old: Release, { mode }: ClusterShape): Promise<void> {
  const { founders } = scenario;
  const [beforeLast = '', last = ''] = founders.slice(-2);
  await scenario.startAll();
  await scenario.untilFullyRedundant();
  const load = new Load(await scenario.oldClient(CLIENT_TIMEOUT_MS), scenario.client(last));
  await load.untilWritten(300);
  // Raft mode has only one partition.
  const transactions = mode === 'ecc' ? await Transactions.start(scenario) : undefined;
  await transactions?.untilCoordinatedBy(...founders);
  let seed = 0;
  const replace = async (id: string, program: Program): Promise<void> => {
    // A history for each: a long one would take long to judge.
    const contention = new Contention(++seed * 100, scenario.client(), scenario.client(id));
    await scenario.replace(id, program);
    await (program === 'this build' ? scenario.untilReady(id) : scenario.untilFullyRedundant());
    await load.untilWritten(300);
    await contention.settle();
    // Both programs coordinate transactions in which the other one participates.
    await transactions?.untilCoordinatedBy(...founders);
  };

  for (const id of founders.slice(0, -1)) await replace(id, 'this build');
  await scenario.until('a master is reported in the mixed-version cluster', () => masterAt(scenario, 'n1', 'mymaster'));
  expect(await versionOf(scenario, 'n1')).toMatchObject({ heldBackBy: old.knowsNewestVersion ? [] : [last] });
  const { nodes } = await scenario.untilServing();
  expect(nodes.filter(({ version }) => version === old.release).map(({ nodeId }) => nodeId)).toEqual([last]);
  await rejoinEmpty(scenario, last);
  await replace(beforeLast, 'old release');
  await replace(beforeLast, 'this build');
  await replace(last, 'this build');

  await scenario.until('the cluster version is upgraded', async () => {
    const { clusterVersion, heldBackBy } = await versionOf(scenario, 'n1');
    return clusterVersion === NEWEST_CLUSTER_VERSION && heldBackBy.length === 0;
  });
  const { nodes: upgraded } = await scenario.untilServing();
  expect(upgraded.map(({ settings }) => settings?.values['compression'])).toEqual(founders.map(() => 'on'));
  await agreedMaster(scenario, founders);
  if (!old.knowsNewestVersion) await expectRefusal(scenario, 'n2');
  await load.untilWritten(300);
  await load.settle(scenario.client());
  await transactions?.settle();
}

describe.each(SUPPORTED_RELEASES)('from $release', needsReleases(SUPPORTED_RELEASES), (old) => {
  test.each([ECC_OF_THREE, RAFT_OF_THREE])(
    'three nodes in $mode mode, under load from clients of both releases',
    (shape) => withRelease(old, shape, (scenario) => upgrade(scenario, old, shape)),
  );
});
