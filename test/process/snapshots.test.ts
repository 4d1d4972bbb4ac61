/**
 * Tests snapshots with real processes: they are taken, sent to a follower that is too far behind, and restored after a
 * crash.
 */
import { expect } from 'vitest';
import { scene } from './harness.js';
import { expectAll, load, OFTEN, snapshotsOf } from './snapshot-scene.js';

scene('a follower that is too far behind is sent a snapshot and catches up', async (scene) => {
  await scene.startAll(OFTEN);
  const leader = await scene.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scene.node(late).kill();
  await load(scene.client(leader), 0, 400);
  // One may just be being written, and the one before goes when it is done.
  await scene.until('one snapshot is left', () => Promise.resolve(snapshotsOf(scene, leader).length === 1));

  await scene.start(late, OFTEN);
  await scene.untilEqual();
  expect(scene.node(late).stderr).toContain('state restored from a snapshot');
  await expectAll(scene.client(late), 400);
});

scene('a node killed while it receives a snapshot is whole when it is back', async (scene) => {
  await scene.startAll(OFTEN);
  const leader = await scene.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scene.node(late).kill();
  const client = scene.client(leader);
  await load(client, 0, 400);
  for (let round = 0; round < 4; round++) {
    const node = await scene.start(late, OFTEN);
    await new Promise((resolve) => setTimeout(resolve, 150 * round)); // the moment of death, not a wait for something
    await node.kill();
    await load(client, 400 + 20 * round, 420 + 20 * round);
  }
  await scene.start(late, OFTEN);
  await scene.untilEqual();
  await expectAll(scene.client(late), 480);
  expect(snapshotsOf(scene, late).filter((name) => name.endsWith('.unfinished'))).toEqual([]);
});

scene('after a kill of all, the state begins with the snapshots and nothing is missing', async (scene) => {
  await scene.startAll(OFTEN);
  await load(scene.client(), 0, 300);
  const ids = ['n1', 'n2', 'n3'];
  await scene.until('every node has taken or received a snapshot', () =>
    ids.every((id) => /snapshot taken|state restored from a snapshot/.test(scene.node(id).stderr)),
  );
  // Later entries are flushed behind the record of the snapshot.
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
