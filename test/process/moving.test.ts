/**
 * Tests shard positions that move to a node which is slow or fails midway. Clients notice nothing, and all data stays
 * in place.
 */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { positionsByNode, setAll, untilRedundant } from './ecc-scene.js';
import { playScene, SCENE_TIMEOUT_MS, type Scene } from './harness.js';
import { Load } from './load/load.js';

/** With this much data, the first position takes many seconds to move at this rate. */
const KEYS = Array.from({ length: 600 }, (_, i) => `fruit:${i}`);
const RATE = '64kb';
const BATCH = 100;
const valueOf = (key: string): string => key.padEnd(50_000, '.');

/** Runs while the first position is moving to n4. Afterwards the cluster must be as it was before n4 joined. */
function moveScene(play: (scene: Scene) => Promise<void>): Promise<void> {
  return playScene(
    async (scene) => {
      await scene.startAll({ 'recovery-rate': RATE });
      await untilRedundant(scene);
      const client = scene.client(...scene.founders);
      for (let first = 0; first < KEYS.length; first += BATCH) {
        const some = KEYS.slice(first, first + BATCH);
        await setAll(
          scene,
          client,
          some.map((key) => [key, valueOf(key)]),
        );
      }
      const load = new Load(client);
      await load.untilWritten(100);

      await scene.plan('n4');
      await untilAdded(scene, 'n4');
      await scene.start('n4');
      await untilFed(scene);
      await play(scene);

      await load.untilWritten(100);
      const report = await untilRedundant(scene);
      expect([...positionsByNode(report)].sort()).toEqual(scene.founders.map((id) => [id, report.map?.groups.length]));
      await load.settle(client);
      expect(load.failures).toEqual([]);
      expect(await client.mget(KEYS)).toEqual(KEYS.map(valueOf));
    },
    { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
  );
}

/** On a busy machine the leader may change meanwhile. */
async function untilAdded(scene: Scene, id: string): Promise<void> {
  await scene.until(`${id} may join`, async () => (await scene.cli(['cluster', 'add', id])).exitCode === 0);
}

async function isFed(scene: Scene): Promise<boolean | undefined> {
  const report = await scene.status('n1');
  return report?.nodes.some(({ ecc }) => ecc?.transfers.some(({ nodeId }) => nodeId === 'n4'));
}

const untilFed = (scene: Scene): Promise<boolean> => scene.until('a position moves to n4', () => isFed(scene));

test('a move to a node that hangs is aborted, and repeated when the node resumes', { timeout: SCENE_TIMEOUT_MS }, () =>
  moveScene(async (scene) => {
    scene.node('n4').signal('SIGSTOP');
    await scene.until('no group waits for n4', async () => (await isFed(scene)) === false);
    scene.node('n4').signal('SIGCONT');
    await untilFed(scene);
    await scene.node('n4').kill();
  }),
);

// A limit on the size of files stands in for a full disk, and only Linux can set it for a process that runs.
test(
  'a node whose disk is full while a position moves to it exits with the reason',
  { ...NEEDS_LINUX, timeout: SCENE_TIMEOUT_MS },
  () =>
    moveScene(async (scene) => {
      const node = scene.node('n4');
      execFileSync('prlimit', ['--pid', String(node.pid), '--fsize=1']);
      // One more entry for its log.
      await untilAdded(scene, 'n5');
      const { exitCode } = await node.ended;
      expect([exitCode, node.stderr]).toEqual([6, expect.stringContaining('no space left')]);
    }),
);
