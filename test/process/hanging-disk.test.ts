/** Tests a disk that stops responding without an error. */
import { expect, test } from 'vitest';
import { HangingDisks } from '../support/hanging-disk.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { agreedMaster, masterAt } from '../support/sentinel-queries.js';
import { setAll, untilRedundant } from './ecc-scene.js';
import { playScene, readAll, type Scene, SCENE_TIMEOUT_MS } from './harness.js';

const KEYS = Array.from({ length: 100 }, (_, i) => `key:${i}`);

async function isReady(scene: Scene, id: string): Promise<boolean> {
  return (await fetch(`http://${scene.planOf(id).http}/readyz`)).ok;
}

// Preloading a library needs Linux.
test.each([
  { mode: 'ecc', flags: { persist: 'always' } },
  { mode: 'raft', flags: {} },
] as const)(
  'in $mode mode a leader whose disk hangs steps down with the reason, the others serve, and it returns with its disk',
  { ...NEEDS_LINUX, timeout: SCENE_TIMEOUT_MS },
  ({ mode, flags }) =>
    playScene(
      async (scene) => {
        const disks = new HangingDisks(scene.folder);
        scene.environmentOf = (id) => disks.environmentOf(id);
        await scene.startAll(flags);
        if (mode === 'ecc') await untilRedundant(scene);
        const sick = await scene.leader();
        const healthy = scene.founders.filter((id) => id !== sick);
        const client = scene.client(...healthy);
        disks.hang(sick);
        await setAll(
          scene,
          client,
          KEYS.map((key) => [key, 'written meanwhile']),
        );
        await scene.node(sick).waitForOutput(`the disk of ${sick} hangs`);
        expect(await isReady(scene, sick)).toBe(false);
        for (const id of healthy) await scene.until(`${id} is ready`, () => isReady(scene, id));
        await agreedMaster(scene, healthy);
        await scene.until(
          `${sick} does not name itself`,
          async () => (await masterAt(scene, sick, 'mymaster')) !== sick,
        );

        disks.recover(sick);
        await scene.until(`${sick} is ready again`, () => isReady(scene, sick));
        expect(new Set(await readAll(scene, scene.client(sick), KEYS))).toEqual(new Set(['written meanwhile']));
      },
      { mode, nodes: 3 },
    ),
);
