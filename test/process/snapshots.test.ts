/**
 * Tests snapshots with real processes: they are taken, sent to a follower that is too far behind, and restored after a
 * crash.
 */
import { join } from 'node:path';
import { expect } from 'vitest';
import { scene } from './harness.js';
import { expectAll, load, OFTEN, snapshotsOf } from './snapshot-scene.js';

const STALL_SNAPSHOT = `--require ${JSON.stringify(join(import.meta.dirname, 'stall-snapshot.cjs'))}`;

scene('a follower that is too far behind is sent a snapshot and catches up', async (scene) => {
  await scene.startAll(OFTEN);
  const leader = await scene.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scene.node(late).kill();
  await load(scene.client(leader), 0, 400);
  // A snapshot may be in progress, and the previous one is deleted when it is complete.
  await scene.until('one snapshot is left', () => Promise.resolve(snapshotsOf(scene, leader).length === 1));

  await scene.start(late, OFTEN);
  await scene.untilEqual();
  expect(scene.node(late).stderr).toContain('state restored from a snapshot');
  await expectAll(scene.client(late), 400);
});

scene('a node killed while it receives a snapshot has all data after a restart', async (scene) => {
  await scene.startAll(OFTEN);
  const leader = await scene.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scene.node(late).kill();
  const client = scene.client(leader);
  await load(client, 0, 400);
  const unfinished = (): string[] => snapshotsOf(scene, late).filter((name) => name.endsWith('.unfinished'));
  const leftovers: string[] = [];
  // The node's log is too short for a snapshot of its own, so the stalled file is one that it receives.
  for (const [round, step] of ['partly written', 'flushed', 'renamed'].entries()) {
    scene.environmentOf = () => ({ NODE_OPTIONS: STALL_SNAPSHOT, STALL_SNAPSHOT: step });
    const node = await scene.start(late, OFTEN);
    await node.waitForOutput(`snapshot stalled: ${step}`);
    await node.kill();
    expect(node.stderr, step).not.toContain('state restored from a snapshot');
    if (step !== 'renamed') expect(unfinished(), step).not.toEqual([]);
    leftovers.push(...unfinished());
    await load(client, 400 + 20 * round, 420 + 20 * round);
  }
  scene.environmentOf = () => ({});
  const restored = await scene.start(late, OFTEN);
  await restored.waitForOutput('state restored from a snapshot');
  await restored.kill();
  await load(client, 460, 480);

  await scene.start(late, OFTEN);
  await scene.untilEqual();
  await expectAll(scene.client(late), 480);
  expect(unfinished().filter((name) => leftovers.includes(name))).toEqual([]);
  await scene.until('no snapshot is being written', () => unfinished().length === 0);
});

scene('after a kill of all, the state begins with the snapshots and nothing is missing', async (scene) => {
  await scene.startAll(OFTEN);
  await load(scene.client(), 0, 300);
  const ids = ['n1', 'n2', 'n3'];
  await scene.until('every node has taken or received a snapshot', () =>
    ids.every((id) => /snapshot taken|state restored from a snapshot/.test(scene.node(id).stderr)),
  );
  // Later entries are flushed after the record of the snapshot.
  await load(scene.client(), 0, 20);
  await scene.untilEqual();
  await Promise.all(ids.map((id) => scene.node(id).kill()));
  await Promise.all(ids.map((id) => scene.start(id, OFTEN)));
  await scene.untilServing();
  await scene.untilEqual();
  for (const id of ids) {
    expect(scene.node(id).stderr, id).toContain('state restored from a snapshot');
    await expectAll(scene.client(id), 300);
  }
});
