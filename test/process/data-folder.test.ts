/** Tests data directories that must not be used. Each refusal names the directory, the reason and the remedy. */
import { cpSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Child } from '../support/child.js';
import { getText, scene, setText } from './harness.js';
import { expectAll, load, OFTEN, snapshotsOf } from './snapshot-scene.js';

scene('a damaged data directory is named, with the way out', async (scene) => {
  await scene.plan('n1', 'n2', 'n3');
  const node = await scene.start('n1');
  node.signal('SIGTERM');
  await node.ended;
  truncateSync(join(scene.folder, 'data-n1/log/data.mdb'), 3_000);

  const { exitCode, stderr } = await scene.cli(scene.startCommand('n1'));
  expect(exitCode, stderr).toBe(6);
  expect(stderr).toMatch(/^error: data directory data-n1: .*; remove it so that this node rejoins/m);
  expect(stderr).not.toMatch(/^ {4}at /m);
});

scene('a node whose snapshot is damaged does not serve it, and says how to proceed', async (scene) => {
  await scene.startAll(OFTEN);
  await load(scene.client(), 0, 300);
  const leader = await scene.leader();
  const victim = leader === 'n1' ? 'n2' : 'n1';
  await scene.node(victim).kill();
  // A node that was killed while it switched to a newer one has two.
  for (const name of snapshotsOf(scene, victim)) {
    truncateSync(join(scene.folder, `data-${victim}`, 'snapshots', name), 100);
  }

  const child = scene.spawn(victim, scene.startCommand(victim, OFTEN));
  const { exitCode } = await child.ended;
  expect(exitCode).toBe(6);
  expect(child.stderr).toContain('remove its data directory');
  expect(child.stderr).not.toMatch(/^\s+at /m);

  rmSync(join(scene.folder, `data-${victim}`), { recursive: true });
  await scene.start(victim, OFTEN);
  await scene.untilServing();
  await scene.untilEqual();
  await expectAll(scene.client(victim), 300);
});

scene('an older copy of a data directory is refused, and the node joins without it', async (scene) => {
  await scene.startAll();
  const leader = await scene.leader();
  const id = leader === 'n2' ? 'n3' : 'n2';
  const [folder, copy] = [join(scene.folder, `data-${id}`), join(scene.folder, 'copy')];
  await scene.node(id).kill();
  cpSync(folder, copy, { recursive: true });

  const putBack = async (): Promise<Child> => {
    await scene.start(id);
    await setText(scene.client(leader), 'fruit', 'cherry');
    await scene.untilEqual();
    await scene.node(id).kill();
    rmSync(folder, { recursive: true });
    cpSync(copy, folder, { recursive: true });
    return scene.start(id);
  };
  // Only the leader that received this node's acknowledgements can detect the loss. If a busy machine has changed the
  // leader, the node catches up.
  const refused = await scene.until('a leader has lasted', async () => {
    const node = await putBack();
    await Promise.race([node.ended, scene.untilEqual()]);
    return node.running ? undefined : node;
  });
  expect(await refused.ended).toMatchObject({ exitCode: 6 });
  expect(refused.stderr).toMatch(
    new RegExp(
      `^error: .*data directory data-${id}: entries .* are missing, .* older copy .*; remove the directory so that`,
      'm',
    ),
  );

  rmSync(folder, { recursive: true });
  await scene.start(id);
  await scene.untilEqual();
  expect(await getText(scene.client(id), 'fruit')).toBe('cherry');
});

scene('the data directory of another node is refused, with its name', async (scene) => {
  await scene.startAll();
  await scene.node('n3').kill();
  cpSync(join(scene.folder, 'data-n3'), join(scene.folder, 'copy'), { recursive: true });
  await scene.plan('spare');
  const { exitCode, stderr } = await scene.cli(scene.startCommand('spare', { id: 'n2', 'data-dir': 'copy' }));
  expect(exitCode, stderr).toBe(5);
  expect(stderr).toMatch(
    /^error: the data directory copy belongs to n3 in raft mode; start it with --id n3 --mode raft, or choose another/m,
  );
});

scene('a data directory in use is refused, with the pid of its node', async (scene) => {
  await scene.plan('n1', 'n2', 'n3', 'spare');
  const node = await scene.start('n1');
  const { exitCode, stderr } = await scene.cli(scene.startCommand('spare', { id: 'n1', 'data-dir': 'data-n1' }));
  expect(exitCode, stderr).toBe(5);
  expect(stderr).toContain(`data directory data-n1 is locked by process ${node.pid}; stop that node`);
});

scene('a node with the data of another cluster is not listened to, and both clusters are named', async (scene) => {
  await scene.startAll();
  const theirs = (await scene.status('n1'))?.clusterId ?? '';
  await Promise.all(['n1', 'n2', 'n3'].map((id) => scene.node(id).kill()));
  // A majority without data bootstraps a new cluster.
  await Promise.all(['n1', 'n2'].map((id) => scene.start(id, { 'data-dir': `new-${id}` })));
  const ours = await scene.until(
    'the new cluster has a name',
    async () => (await scene.status('n1'))?.clusterId || false,
  );
  expect(ours).not.toBe(theirs);

  const stranger = await scene.start('n3');
  await stranger.waitForOutput(
    `n1 belongs to cluster ${ours}, n3 to cluster ${theirs}: give one of them another data directory or other --peers`,
  );
});

scene('a node id that is in use is refused, and the node does not take part', async (scene) => {
  await scene.startAll();
  await scene.plan('spare');
  const twin = scene.spawn('second n1', scene.startCommand('spare', { id: 'n1' }));
  await twin.waitForOutput('n1 is up; stop it first, or start this one with another --id');
  const report = await scene.status('n2');
  expect(report?.nodes.map((node) => node.clientAddress)).not.toContain(scene.planOf('spare').client);
  expect(report?.nodes).toHaveLength(3);
});
