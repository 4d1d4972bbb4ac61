/** The scenario of the rolling upgrade tests: an upgrade from an earlier release to this build loses no data. */
import { describe, expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { Contention } from '../process/load/contention.js';
import { Load } from '../process/load/load.js';
import { Transactions } from '../process/load/transactions.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { lastReply } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { agreedMaster, masterAt } from '../support/sentinel-queries.js';
import { fillCompressed, untilConverted } from './contents.js';
import { withRelease, type Program, type ReleaseScenario } from './release-scenario.js';
import { isAtLeast, needsReleases, type Release } from './releases.js';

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
async function expectRefusal(scenario: ReleaseScenario, id: string, { release }: Release): Promise<void> {
  const node = scenario.node(id);
  node.signal('SIGTERM');
  await node.exited;
  scenario.choose(id, 'old release');
  const start = (name: string, dataDir: string): ReturnType<ReleaseScenario['spawn']> =>
    scenario.spawn(name, scenario.startCommand(id, { 'data-dir': dataDir }), {}, scenario.oldProgram);

  const onOwnDataDir = start(`${id}, old, on its folder`, `data-${id}`);
  // A release that reads journals finds the newer records there, before it reads the Raft log.
  const refusal =
    release === '0.1.0' ? /format version/ : /the log is of cluster version|start the release that wrote them/;
  await scenario.until('the old release refuses the directory', () => refusal.test(onOwnDataDir.output));
  expect((await onOwnDataDir.exited).exitCode).not.toBe(0);

  const onEmptyDataDir = start(`${id}, old, on an empty folder`, `empty-${id}`);
  await onEmptyDataDir.waitForOutput('runs a release of dcache that is too old for its cluster');
  await onEmptyDataDir.kill();

  scenario.choose(id, 'this build');
  await scenario.start(id);
  await scenario.untilReady(id);
}

/** Checks that requests which the first release lacks are emulated, or refused if they cannot be. */
async function useNewCommands(scenario: ReleaseScenario, id: string, isMixed: boolean): Promise<void> {
  const socket = await RedisSocket.open(scenario.planOf(id).redis);
  try {
    const ask = async (line: string): Promise<string> =>
      (await socket.ask(...line.split(' '))).replaceAll('\r\n', ' ').trimEnd();
    expect(await ask('SET {new}a 1 PX 100000')).toBe('+OK');
    expect(await ask('INCRBYFLOAT {new}a 0.5')).toBe('$3 1.5');
    expect(await ask('EXPIRE {new}a 10 GT')).toBe(':0');
    expect(await ask('GETRANGE {new}a 1 -1')).toBe('$2 .5');
    expect(await ask('SETRANGE {new}a 1 ,')).toBe(':3');
    expect(await ask('GETEX {new}a PERSIST')).toBe('$3 1,5');
    expect(await ask('TTL {new}a')).toBe(':-1');
    for (const line of ['MULTI', 'GETDEL {new}a', 'SET {new}b 2']) await ask(line);
    expect(await ask('EXEC')).toBe('*2 $3 1,5 +OK');
    expect(await ask('MSETNX {new}b 3 {new}c 3')).toMatch(isMixed ? /^-ERR transactions need release 0.2.0/ : /^:0$/);
    expect(await ask('HSET {new}h a 1')).toMatch(isMixed ? /^-ERR hashes need release 0.2.0 on all nodes/ : /^:1$/);
    expect(await ask('DEL {new}h')).toBe(isMixed ? ':0' : ':1');
  } finally {
    socket.close();
  }
}

/** Checks that no route stores a document while a node could not read it. */
async function useJson(scenario: ReleaseScenario, id: string, isAvailable: boolean): Promise<void> {
  const socket = await RedisSocket.open(scenario.planOf(id).redis);
  try {
    const refusal = /^-ERR JSON documents need release 0.7.0 on all nodes/;
    for (const [line, reply] of [
      ['JSON.SET document $ [1]', /^OK$/],
      ['JSON.NUMINCRBY document [0] 1', /^2$/],
      ['JSON.GET document', /^\[2]$/],
    ] as const)
      expect(await lastReply(socket, line)).toMatch(isAvailable ? reply : refusal);
    await lastReply(socket, 'MULTI', 'JSON.SET queued $ 1', 'EXEC');
    await lastReply(socket, "EVAL redis.call('JSON.SET',KEYS[1],'$',1) 1 scripted");
    expect(await lastReply(socket, 'DEL document queued scripted')).toBe(isAvailable ? 3 : 0);
  } finally {
    socket.close();
  }
}

/**
 * Nodes are named in the order of their replacement. The second to last is rolled back once, while the last one still
 * allows that.
 */
async function upgrade(
  scenario: ReleaseScenario,
  old: Release,
  { mode }: ClusterShape,
  isCompressed: boolean,
): Promise<void> {
  const { founders } = scenario;
  const [beforeLast = '', last = ''] = founders.slice(-2);
  await scenario.startAll(isCompressed ? { compression: 'on' } : {});
  await scenario.untilFullyRedundant();
  const expectIntact = isCompressed ? await fillCompressed(scenario) : undefined;
  const load = new Load(scenario.client(), scenario.client(last));
  await load.untilWritten(300);
  // Raft mode has only one partition.
  const transactions = mode === 'ecc' && isAtLeast(old, '0.4.0') ? await Transactions.start(scenario) : undefined;
  await transactions?.untilCoordinatedBy(...founders);
  let seed = 0;
  const replace = async (id: string, program: Program): Promise<void> => {
    // A history for each: a long one would take long to judge.
    const contention = new Contention(++seed * 100, scenario.client(), scenario.client(id));
    await scenario.replace(id, program);
    await (program === 'this build' ? scenario.untilReady(id) : scenario.untilFullyRedundant());
    await load.untilWritten(300);
    await contention.settle();
    await expectIntact?.();
    // Both programs coordinate transactions in which the other one participates.
    await transactions?.untilCoordinatedBy(...founders);
  };

  for (const id of founders.slice(0, -1)) await replace(id, 'this build');
  await useNewCommands(scenario, founders[0] ?? '', old.release === '0.1.0');
  await useJson(scenario, 'n1', isAtLeast(old, '0.7.0'));
  await scenario.until('a master is reported in the mixed-version cluster', () => masterAt(scenario, 'n1', 'mymaster'));
  expect(await versionOf(scenario, 'n1')).toMatchObject({ heldBackBy: old.knowsNewestVersion ? [] : [last] });
  const { nodes } = await scenario.untilServing();
  expect(nodes.filter(({ version }) => version === old.release).map(({ nodeId }) => nodeId)).toEqual([last]);
  await replace(beforeLast, 'old release');
  await replace(beforeLast, 'this build');
  await replace(last, 'this build');

  await scenario.until('the cluster version is upgraded', async () => {
    const { clusterVersion, heldBackBy } = await versionOf(scenario, 'n1');
    return clusterVersion === NEWEST_CLUSTER_VERSION && heldBackBy.length === 0;
  });
  const { nodes: upgraded } = await scenario.untilServing();
  const compressesByDefault = isAtLeast(old, '0.5.0');
  expect(upgraded.map(({ settings }) => settings?.values['compression'])).toEqual(
    founders.map(() => (isCompressed || compressesByDefault ? 'on' : 'off')),
  );
  if (isCompressed) await untilConverted(scenario);
  await agreedMaster(scenario, founders);
  if (!old.knowsNewestVersion) await expectRefusal(scenario, 'n2', old);
  await useNewCommands(scenario, 'n1', false);
  await useJson(scenario, 'n1', true);
  await load.untilWritten(300);
  await load.settle(scenario.client());
  await transactions?.settle();
  await expectIntact?.();
}

/** Declares the tests of the upgrade from each of these releases. replaced-package.test.ts upgrades five nodes. */
export function describeUpgrades(
  releases: readonly Release[],
  shapes: readonly ClusterShape[],
  { isCompressed = false } = {},
): void {
  describe.each(releases)('from $release', needsReleases(releases), (old) => {
    test.each(shapes)('three nodes in $mode mode, under load', (shape) =>
      withRelease(old, shape, (scenario) => upgrade(scenario, old, shape, isCompressed)),
    );
  });
}
