/**
 * Tests the availability and data of a cluster in ecc mode when nodes are killed with -9, and what it takes for them to
 * rejoin.
 */
import { expect } from 'vitest';
import { eccScene, primaryOf, setAll, untilRedundant } from './ecc-scene.js';
import { readAll, type Scene } from './harness.js';
import { Contention } from './load/contention.js';
import { Load } from './load/load.js';

async function sentence(scene: Scene): Promise<string> {
  const { stdout } = await scene.cli(['cluster', 'status']);
  return stdout;
}

/** A busy machine may keep a node from answering in time for one status. */
function untilItReports(scene: Scene, words: string): Promise<unknown> {
  return scene.until(`the status says "${words}"`, async () => (await sentence(scene)).includes(words));
}

eccScene('any two nodes may be killed, come back empty, and then any other two', async (scene) => {
  await scene.startAll();
  await untilRedundant(scene);
  const keys = Array.from({ length: 1_500 }, (_, i) => `kept ${i}`);
  const value = (key: string): string => `${key} ${'x'.repeat(key.length * 60)}`;
  await setAll(
    scene,
    scene.client(),
    keys.map((key) => [key, value(key)] as const),
  );
  const expectAllFrom = async (...ids: string[]): Promise<void> => {
    for (const id of ids) expect(await readAll(scene, scene.client(id), keys)).toEqual(keys.map(value));
  };
  const load = new Load(scene.client(), scene.client('n3'));
  await load.untilWritten(500);

  await Promise.all(['n1', 'n2'].map((id) => scene.node(id).kill()));
  await expectAllFrom('n3', 'n4', 'n5');
  await load.untilWritten(500);
  await untilItReports(scene, 'no further node may fail');

  await Promise.all(['n1', 'n2'].map((id) => scene.start(id)));
  await untilRedundant(scene, 'n3');
  await untilItReports(scene, 'RS(3,2): serving; 2 more nodes may fail');
  await load.untilWritten(500);

  await Promise.all(['n3', 'n5'].map((id) => scene.node(id).kill()));
  await load.untilWritten(500);
  await load.settle(scene.client('n1', 'n2', 'n4'));
  await expectAllFrom('n1');
});

eccScene('when a node dies that leads Raft and partitions, one order explains what all clients saw', async (scene) => {
  await scene.startAll();
  const report = await untilRedundant(scene);
  const leader = await scene.leader();
  const others = scene.founders.filter((id) => id !== leader);
  expect(Array.from({ length: 200 }, (_, i) => primaryOf(report, `key ${i}`))).toContain(leader);
  const load = new Load(scene.client());
  const contention = new Contention(7, scene.client(), scene.client(...others), scene.client(leader, ...others));
  await load.untilWritten(500);

  await scene.node(leader).kill();
  await load.untilWritten(500);
  expect(others).toContain(await scene.leader(...others));

  await scene.start(leader);
  await untilRedundant(scene, others[0]);
  await load.untilWritten(500);
  await contention.settle(501);
  await load.settle(scene.client());
});
