/**
 * Tests amounts of data that take noticeable time to transfer: nodes that crash during a resync, and values that are
 * overwritten repeatedly.
 */
import { expect } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import type { NodeReport } from '../../src/service/reports/cluster-report.js';
import { eccScenario, positionsByNode, setAll, untilRedundant, untilWritten } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const KEYS = 20_000;
const BATCH = 500;
const FILLER = 'the quick brown fox jumps over the lazy dog '.repeat(24);

const valueOf = (n: number, version: number): string => `${n} ${version} ${FILLER.slice(0, 1_000)}`;

async function inBatches(work: (numbers: readonly number[]) => Promise<void>, keys = KEYS): Promise<void> {
  for (let first = 0; first < keys; first += BATCH) await work(Array.from({ length: BATCH }, (_, i) => first + i));
}

function fill(scenario: Scenario, client: DcacheClient, version: number, keys = KEYS): Promise<void> {
  return inBatches((numbers) => {
    return setAll(
      scenario,
      client,
      numbers.map((n) => [`key ${n}`, valueOf(n, version)]),
    );
  }, keys);
}

function expectAll(scenario: Scenario, client: DcacheClient, version: number, keys = KEYS): Promise<void> {
  return inBatches(async (numbers) => {
    const names = numbers.map((n) => `key ${n}`);
    const values = await readAll(scenario, client, names);
    expect(values).toEqual(numbers.map((n) => valueOf(n, version)));
  }, keys);
}

/** Returns the bytes that the cluster holds, and how many of them are records or their parity. */
async function heldBytes(scenario: Scenario): Promise<{ readonly all: number; readonly entryBytes: number }> {
  const { nodes } = await scenario.untilServing();
  const sum = (of: (node: NodeReport) => number): number => nodes.reduce((total, node) => total + of(node), 0);
  const entryBytes = sum(
    ({ bytesFor }) => (bytesFor['live'] ?? 0) + (bytesFor['dead'] ?? 0) + (bytesFor['parity'] ?? 0),
  );
  return { all: sum(({ bytes }) => bytes), entryBytes };
}

/** Returns the number of shard positions of each node, once all groups are fully redundant. */
async function positionCountsByNode(scenario: Scenario): Promise<ReadonlyMap<string, number>> {
  return positionsByNode(await untilRedundant(scenario));
}

eccScenario('a node that dies during its resync starts it again, and nothing is missing', async (scenario) => {
  // An unthrottled resync can begin and end between two status requests.
  await scenario.startAll({ 'recovery-rate': '1mb', compression: 'off' });
  await untilRedundant(scenario);
  const client = scenario.client();
  await fill(scenario, client, 1);
  // Only sealed segments are throttled, and the small values seal about one per partition.
  for (let i = 0; i < 120; i++) await setAll(scenario, client, [[`ballast ${i}`, 'x'.repeat(700_000)]]);

  await scenario.node('n2').kill();
  for (let generation = 0; generation < 2; generation++) {
    await scenario.start('n2');
    await scenario.until('n2 learns', async () => {
      const positions = (await scenario.status('n1'))?.map?.groups.flatMap((group) => group.positions) ?? [];
      return positions.some(({ holder, state }) => holder === 'n2' && state === 'joining');
    });
    await scenario.node('n2').kill();
  }
  expect(await scenario.cli(['cluster', 'recover', '--wait', '0s'])).toMatchObject({
    exitCode: 3,
    stdout: expect.stringContaining('dcache node start --id n2') as string,
  });
  const watched = scenario.cli(['cluster', 'recover', 'n2', '--wait', '2m', '--json']);
  await scenario.start('n2');
  const { exitCode, stdout } = await watched;
  const events = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  expect([exitCode, events.at(-1)]).toEqual([0, expect.objectContaining({ event: 'result', verdict: 'whole' })]);
  expect(events).toContainEqual(expect.objectContaining({ event: 'progress', node: 'n2', stage: 'refilling' }));
  expect(events.at(-2)).toMatchObject({ event: 'back', node: 'n2' });
  await untilRedundant(scenario);

  await Promise.all(['n3', 'n4'].map((id) => scenario.node(id).kill()));
  await expectAll(scenario, scenario.client('n1', 'n2', 'n5'), 1);
});

eccScenario(
  'the others take the positions of a node that was removed permanently',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    const keys = 1_000;
    await fill(scenario, scenario.client(), 1, keys);
    await scenario.node('n2').kill();
    expect(await scenario.cli(['cluster', 'recover', 'n2', '--wait', '0s'])).toMatchObject({ exitCode: 3 });

    expect(await scenario.cli(['cluster', 'remove', 'n2'])).toMatchObject({ exitCode: 0 });
    expect(await scenario.cli(['cluster', 'recover', '--wait', '2m'])).toMatchObject({ exitCode: 0 });
    const { map } = await untilRedundant(scenario);
    const holders = new Set(map?.groups.flatMap(({ positions }) => positions.map(({ holder }) => holder)));
    expect([...holders].sort()).toEqual(['n1', 'n3', 'n4']);

    await scenario.node('n3').kill();
    await expectAll(scenario, scenario.client('n1', 'n4'), 1, keys);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScenario(
  'the others take the positions of a node that is down for too long, which takes those of the next when it returns',
  async (scenario) => {
    await scenario.startAll({ 'replace-after': '2s' });
    await untilRedundant(scenario);
    const keys = 1_000;
    await fill(scenario, scenario.client(), 1, keys);
    expect([...(await positionCountsByNode(scenario))]).toHaveLength(4);
    await scenario.node('n2').kill();
    expect([...(await positionCountsByNode(scenario)).keys()].sort()).toEqual(['n1', 'n3', 'n4']);

    await scenario.start('n2');
    await scenario.untilServing();
    await scenario.node('n3').kill();
    expect([...(await positionCountsByNode(scenario)).keys()].sort()).toEqual(['n1', 'n2', 'n4']);
    await expectAll(scenario, scenario.client('n1', 'n2'), 1, keys);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScenario(
  'seven nodes with RS(3,2) share the positions, and tolerate two failures again after one is replaced',
  async (scenario) => {
    await scenario.startAll({ 'replace-after': '2s' });
    await untilRedundant(scenario);
    expect([...(await positionCountsByNode(scenario)).values()]).toEqual([20, 20, 20, 20, 20, 20, 20]);
    const keys = 1_000;
    await fill(scenario, scenario.client(), 1, keys);

    await scenario.node('n2').kill();
    const shared = await positionCountsByNode(scenario);
    expect([...shared.keys()].sort()).toEqual(['n1', 'n3', 'n4', 'n5', 'n6', 'n7']);
    expect([...shared.values()].reduce((sum, share) => sum + share)).toBe(140);
    // Replacement is greedy, and rebalancing begins only once redundancy is restored.
    await scenario.until('the positions are balanced', async () => {
      const shares = [...(await positionCountsByNode(scenario)).values()];
      return Math.max(...shares) - Math.min(...shares) <= 1;
    });
    await Promise.all(['n3', 'n4'].map((id) => scenario.node(id).kill()));
    await expectAll(scenario, scenario.client('n1', 'n5', 'n6', 'n7'), 1, keys);
  },
  { mode: 'ecc', nodes: 7, code: { k: 3, m: 2 } },
);

eccScenario(
  'values that are written over again and again take no more memory, and those that are deleted none',
  async (scenario) => {
    await scenario.startAll({ compression: 'off' });
    await untilRedundant(scenario);
    const client = scenario.client();
    const keys = KEYS / 2;
    await fill(scenario, client, 1, keys);
    const once = await heldBytes(scenario);
    for (let version = 2; version <= 6; version++) await fill(scenario, client, version, keys);
    await scenario.until(
      'old versions have been cleaned up',
      async () => (await heldBytes(scenario)).all < 1.4 * once.all,
    );

    await inBatches((numbers) => untilWritten(scenario, () => client.mdel(numbers.map((n) => `key ${n}`))), keys);
    expect(await client.count()).toBe(0);
    await scenario.until('memory is reclaimed', async () => {
      const { all, entryBytes } = await heldBytes(scenario);
      return entryBytes < 0.1 * once.entryBytes && all < 0.8 * once.all;
    });
  },
);
