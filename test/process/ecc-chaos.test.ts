/**
 * Injects overlapping failures of all kinds, within what the erasure code tolerates, and checks what clients observed
 * meanwhile.
 */
import { expect } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { eccScene, setAll, untilRedundant } from './ecc-scene.js';
import { readAll, type Scene } from './harness.js';
import { Contention } from './load/contention.js';
import { Load } from './load/load.js';

/** The seed of the failures and their nodes. Other values are for exploratory runs. */
const SEED = Number(process.env['DCACHE_CHAOS_SEED'] ?? 1);
const ROUNDS = Number(process.env['DCACHE_CHAOS_ROUNDS'] ?? 3);

/** How far the cluster has got with the first failure when the second one happens. */
const STAGES = ['unnoticed', 'unreachable', 'failover begun', 'failover complete'] as const;

eccScene('two nodes at a time fail in every way, again and again, and no acknowledged value is lost', async (scene) => {
  const prng = new Prng(SEED);
  await scene.startAll();
  await untilRedundant(scene);
  const entries = Array.from({ length: 6_000 }, (_, i) => [`kept ${i}`, `${i} `.repeat(200)] as const);
  await setAll(scene, scene.client(), entries);
  const load = new Load(scene.client(), scene.client());
  const contention = new Contention(SEED, scene.client(), scene.client());
  for (let round = 0; round < ROUNDS; round++) {
    const victims = drawTwo(scene, prng);
    const [first = '', second = ''] = victims;
    const witness = scene.founders.find((id) => !victims.includes(id)) ?? '';
    await load.untilWritten(prng.pick([0, 10, 100, 200]));
    const ends = [fail(scene, first, prng)];
    await untilStage(scene, witness, first, prng.pick(STAGES));
    ends.push(fail(scene, second, prng));
    await load.untilWritten(200);
    for (const id of victims) scene.node(id).signal('SIGCONT');
    await Promise.all(ends);
    for (const id of victims) await heal(scene, id);
    await untilRedundant(scene, witness);
  }
  await contention.settle();
  expect(
    await readAll(
      scene,
      scene.client(),
      entries.map(([key]) => key),
    ),
  ).toEqual(entries.map(([, value]) => value));
  await load.settle(scene.client());
  expect(load.acknowledged).toBeGreaterThan(200 * ROUNDS);
});

function drawTwo(scene: Scene, prng: Prng): string[] {
  const left = [...scene.founders];
  return [0, 1].flatMap(() => left.splice(prng.below(left.length), 1));
}

/** Waits until `witness` reports that the failover from `failed` has reached at least this stage. */
async function untilStage(
  scene: Scene,
  witness: string,
  failed: string,
  stage: (typeof STAGES)[number],
): Promise<void> {
  if (stage === 'unnoticed') return;
  await scene.until(`${failed}: ${stage}`, async () => {
    const report = await scene.status(witness);
    if (stage === 'unreachable') return report?.nodes.some(({ nodeId, up }) => nodeId === failed && !up);
    const positions = report?.map?.groups.flatMap((group) => group.positions);
    return stage === 'failover begun'
      ? positions?.some(({ holder, state }) => holder === failed && state !== 'in-sync')
      : positions?.every(({ primary }) => primary !== failed);
  });
}

/**
 * Kills, pauses or stops a node. Resolves when the process has exited, or immediately if it was paused. A stopping node
 * serves until it has handed over, so its status does not show that it is about to exit.
 */
function fail(scene: Scene, id: string, prng: Prng): Promise<unknown> {
  const node = scene.node(id);
  if (prng.chance(1, 3)) {
    node.signal('SIGSTOP');
    return Promise.resolve();
  }
  node.signal(prng.chance(1, 4) ? 'SIGTERM' : 'SIGKILL');
  return node.ended;
}

async function heal(scene: Scene, id: string): Promise<void> {
  if (!scene.node(id).running) await scene.start(id);
  await scene.until(`${id} serves`, async () => {
    const report = await scene.status(id);
    return report?.nodes.find(({ nodeId }) => nodeId === id)?.notServing === '';
  });
}
