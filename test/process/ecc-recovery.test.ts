/**
 * Tests amounts of data that take noticeable time to transfer: nodes that crash during a resync, and values that are
 * overwritten repeatedly.
 */
import { expect } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import type { NodeReport } from '../../src/service/reports/cluster-report.js';
import { eccScene, positionsByNode, setAll, untilRedundant, untilWritten } from './ecc-scene.js';
import { readAll, type Scene } from './harness.js';

const KEYS = 20_000;
const BATCH = 500;
const FILLER = 'the quick brown fox jumps over the lazy dog '.repeat(24);

const valueOf = (n: number, version: number): string => `${n} ${version} ${FILLER.slice(0, 1_000)}`;

async function inBatches(work: (numbers: readonly number[]) => Promise<void>, keys = KEYS): Promise<void> {
  for (let first = 0; first < keys; first += BATCH) await work(Array.from({ length: BATCH }, (_, i) => first + i));
}

function fill(scene: Scene, client: DcacheClient, version: number, keys = KEYS): Promise<void> {
  return inBatches((numbers) => {
    return setAll(
      scene,
      client,
      numbers.map((n) => [`key ${n}`, valueOf(n, version)]),
    );
  }, keys);
}

function expectAll(scene: Scene, client: DcacheClient, version: number, keys = KEYS): Promise<void> {
  return inBatches(async (numbers) => {
    const names = numbers.map((n) => `key ${n}`);
    const values = await readAll(scene, client, names);
    expect(values).toEqual(numbers.map((n) => valueOf(n, version)));
  }, keys);
}

/** Returns the bytes that the cluster holds, and how many of them are records or their parity. */
async function heldBytes(scene: Scene): Promise<{ readonly all: number; readonly ofEntries: number }> {
  const { nodes } = await scene.untilServing();
  const sum = (of: (node: NodeReport) => number): number => nodes.reduce((total, node) => total + of(node), 0);
  const ofEntries = sum(
    ({ bytesFor }) => (bytesFor['live'] ?? 0) + (bytesFor['dead'] ?? 0) + (bytesFor['parity'] ?? 0),
  );
  return { all: sum(({ bytes }) => bytes), ofEntries };
}

/** Returns the bytes by node, once all groups are fully redundant. */
async function places(scene: Scene): Promise<ReadonlyMap<string, number>> {
  return positionsByNode(await untilRedundant(scene));
}

eccScene('a node that dies during its resync starts it again, and nothing is missing', async (scene) => {
  // An unthrottled resync can begin and end between two status requests.
  await scene.startAll({ 'recovery-rate': '1mb' });
  await untilRedundant(scene);
  const client = scene.client();
  await fill(scene, client, 1);
  // Only sealed segments are throttled, and the small values seal about one per partition.
  for (let i = 0; i < 120; i++) await setAll(scene, client, [[`ballast ${i}`, 'x'.repeat(700_000)]]);

  await scene.node('n2').kill();
  for (let generation = 0; generation < 2; generation++) {
    await scene.start('n2');
    await scene.until('n2 learns', async () => {
      const positions = (await scene.status('n1'))?.map?.groups.flatMap((group) => group.positions) ?? [];
      return positions.some(({ holder, state }) => holder === 'n2' && state === 'joining');
    });
    await scene.node('n2').kill();
  }
  expect(await scene.cli(['cluster', 'recover', '--wait', '0s'])).toMatchObject({
    exitCode: 3,
    stdout: expect.stringContaining('dcache node start --id n2') as string,
  });
  const watched = scene.cli(['cluster', 'recover', 'n2', '--wait', '2m', '--json']);
  await scene.start('n2');
  const { exitCode, stdout } = await watched;
  const events = stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  expect([exitCode, events.at(-1)]).toEqual([0, expect.objectContaining({ event: 'result', verdict: 'whole' })]);
  expect(events).toContainEqual(expect.objectContaining({ event: 'progress', node: 'n2', stage: 'refilling' }));
  expect(events.at(-2)).toMatchObject({ event: 'back', node: 'n2' });
  await untilRedundant(scene);

  await Promise.all(['n3', 'n4'].map((id) => scene.node(id).kill()));
  await expectAll(scene, scene.client('n1', 'n2', 'n5'), 1);
});

eccScene(
  'the others take the positions of a node that was removed permanently',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    const keys = 1_000;
    await fill(scene, scene.client(), 1, keys);
    await scene.node('n2').kill();
    expect(await scene.cli(['cluster', 'recover', 'n2', '--wait', '0s'])).toMatchObject({ exitCode: 3 });

    expect(await scene.cli(['cluster', 'remove', 'n2'])).toMatchObject({ exitCode: 0 });
    expect(await scene.cli(['cluster', 'recover', '--wait', '2m'])).toMatchObject({ exitCode: 0 });
    const { map } = await untilRedundant(scene);
    const holders = new Set(map?.groups.flatMap(({ positions }) => positions.map(({ holder }) => holder)));
    expect([...holders].sort()).toEqual(['n1', 'n3', 'n4']);

    await scene.node('n3').kill();
    await expectAll(scene, scene.client('n1', 'n4'), 1, keys);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScene(
  'the others take the positions of a node that is down for too long, which takes those of the next when it returns',
  async (scene) => {
    await scene.startAll({ 'replace-after': '2s' });
    await untilRedundant(scene);
    const keys = 1_000;
    await fill(scene, scene.client(), 1, keys);
    expect([...(await places(scene))]).toHaveLength(4);
    await scene.node('n2').kill();
    expect([...(await places(scene)).keys()].sort()).toEqual(['n1', 'n3', 'n4']);

    await scene.start('n2');
    await scene.untilServing();
    await scene.node('n3').kill();
    expect([...(await places(scene)).keys()].sort()).toEqual(['n1', 'n2', 'n4']);
    await expectAll(scene, scene.client('n1', 'n2'), 1, keys);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScene(
  'seven nodes with RS(3,2) share everything, and bear two failures again a little after one is lost for good',
  async (scene) => {
    await scene.startAll({ 'replace-after': '2s' });
    await untilRedundant(scene);
    expect([...(await places(scene)).values()]).toEqual([20, 20, 20, 20, 20, 20, 20]);
    const keys = 1_000;
    await fill(scene, scene.client(), 1, keys);

    await scene.node('n2').kill();
    const shared = await places(scene);
    expect([...shared.keys()].sort()).toEqual(['n1', 'n3', 'n4', 'n5', 'n6', 'n7']);
    const shares = [...shared.values()];
    expect(shares.reduce((sum, share) => sum + share)).toBe(140);
    expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(2);
    await Promise.all(['n3', 'n4'].map((id) => scene.node(id).kill()));
    await expectAll(scene, scene.client('n1', 'n5', 'n6', 'n7'), 1, keys);
  },
  { mode: 'ecc', nodes: 7, code: { k: 3, m: 2 } },
);

eccScene(
  'values that are written over again and again take no more memory, and those that are deleted none',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    const client = scene.client();
    const keys = KEYS / 2;
    await fill(scene, client, 1, keys);
    const once = await heldBytes(scene);
    for (let version = 2; version <= 6; version++) await fill(scene, client, version, keys);
    await scene.until('old versions have been cleaned up', async () => (await heldBytes(scene)).all < 1.4 * once.all);

    await inBatches((numbers) => untilWritten(scene, () => client.mdel(numbers.map((n) => `key ${n}`))), keys);
    expect(await client.count()).toBe(0);
    await scene.until('memory has come back', async () => {
      const { all, ofEntries } = await heldBytes(scene);
      return ofEntries < 0.1 * once.ofEntries && all < 0.8 * once.all;
    });
  },
);
