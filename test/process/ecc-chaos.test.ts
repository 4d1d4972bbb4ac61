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

/** Which failures, and of which nodes; other rounds than the usual ones are for a search. */
const SEED = Number(process.env['DCACHE_CHAOS_SEED'] ?? 1);
const ROUNDS = Number(process.env['DCACHE_CHAOS_ROUNDS'] ?? 3);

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
    const witness = scene.founders.find((id) => !victims.includes(id));
    const ends: Promise<unknown>[] = [];
    for (const id of victims) ends.push((await fail(scene, id, prng)).ended);
    await load.untilWritten(200);
    for (const id of victims) scene.node(id).signal('SIGCONT');
    await Promise.all(ends);
    for (const id of victims) await mend(scene, id);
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

/**
 * Kills, pauses or stops a node, after a moment that is none or long enough for the others to begin to do without the one before.
 * @returns `ended` resolves when the process is gone, at once for one that is paused. One that was asked to stop goes on
 *   serving until it has handed over, so that what it reports does not say whether it will be there in a moment.
 */
async function fail(scene: Scene, id: string, prng: Prng): Promise<{ readonly ended: Promise<unknown> }> {
  // The moment of the failure, not a wait for something.
  await new Promise((resolve) => setTimeout(resolve, prng.pick([0, 50, 700, 1_500])));
  const node = scene.node(id);
  if (prng.chance(1, 3)) {
    node.signal('SIGSTOP');
    return { ended: Promise.resolve() };
  }
  node.signal(prng.chance(1, 4) ? 'SIGTERM' : 'SIGKILL');
  return { ended: node.ended };
}

async function mend(scene: Scene, id: string): Promise<void> {
  if (!scene.node(id).running) await scene.start(id);
  await scene.until(`${id} serves`, async () => {
    const report = await scene.status(id);
    return report?.nodes.find(({ nodeId }) => nodeId === id)?.notServing === '';
  });
}
