/** Tests data directories that must not be used. Each refusal names the directory, the reason and the remedy. */
import { cpSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Child } from '../support/child.js';
import { getText, scenario, setText } from './harness.js';
import { expectAll, load, OFTEN, snapshotsOf } from './snapshot-scenario.js';

scenario('a damaged data directory is named, with the way out', async (scenario) => {
  await scenario.plan('n1', 'n2', 'n3');
  const node = await scenario.start('n1');
  node.signal('SIGTERM');
  await node.exited;
  truncateSync(join(scenario.folder, 'data-n1/log/data.mdb'), 3_000);

  const { exitCode, stderr } = await scenario.cli(scenario.startCommand('n1'));
  expect(exitCode, stderr).toBe(6);
  expect(stderr).toMatch(/^error: data directory data-n1: .*; remove it so that this node rejoins/m);
  expect(stderr).not.toMatch(/^ {4}at /m);
});

scenario('a node whose snapshot is damaged does not serve it, and says how to proceed', async (scenario) => {
  await scenario.startAll(OFTEN);
  await load(scenario.client(), 0, 300);
  const leader = await scenario.leader();
  const victim = leader === 'n1' ? 'n2' : 'n1';
  await scenario.node(victim).kill();
  // A node that was killed while it switched to a newer one has two.
  for (const name of snapshotsOf(scenario, victim)) {
    truncateSync(join(scenario.folder, `data-${victim}`, 'snapshots', name), 100);
  }

  const child = scenario.spawn(victim, scenario.startCommand(victim, OFTEN));
  const { exitCode } = await child.exited;
  expect(exitCode).toBe(6);
  expect(child.stderr).toContain('remove its data directory');
  expect(child.stderr).not.toMatch(/^\s+at /m);

  rmSync(join(scenario.folder, `data-${victim}`), { recursive: true });
  await scenario.start(victim, OFTEN);
  await scenario.untilServing();
  await scenario.untilEqual();
  await expectAll(scenario.client(victim), 300);
});

scenario('an older copy of a data directory is refused, and the node joins without it', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const id = leader === 'n2' ? 'n3' : 'n2';
  const [folder, copy] = [join(scenario.folder, `data-${id}`), join(scenario.folder, 'copy')];
  await scenario.node(id).kill();
  cpSync(folder, copy, { recursive: true });

  const restore = async (): Promise<Child> => {
    await scenario.start(id);
    await setText(scenario.client(leader), 'fruit', 'cherry');
    await scenario.untilEqual();
    await scenario.node(id).kill();
    rmSync(folder, { recursive: true });
    cpSync(copy, folder, { recursive: true });
    return scenario.start(id);
  };
  // Only the leader that received this node's acknowledgements can detect the loss. If a busy machine has changed the
  // leader, the node catches up.
  const refused = await scenario.until('the leader is stable', async () => {
    const node = await restore();
    await Promise.race([node.exited, scenario.untilEqual()]);
    return node.running ? undefined : node;
  });
  expect(await refused.exited).toMatchObject({ exitCode: 6 });
  expect(refused.stderr).toMatch(
    new RegExp(
      `^error: .*data directory data-${id}: entries .* are missing, .* older copy .*; remove the directory so that`,
      'm',
    ),
  );

  rmSync(folder, { recursive: true });
  await scenario.start(id);
  await scenario.untilEqual();
  expect(await getText(scenario.client(id), 'fruit')).toBe('cherry');
});

scenario('the data directory of another node is refused, with its name', async (scenario) => {
  await scenario.startAll();
  await scenario.node('n3').kill();
  cpSync(join(scenario.folder, 'data-n3'), join(scenario.folder, 'copy'), { recursive: true });
  await scenario.plan('spare');
  const { exitCode, stderr } = await scenario.cli(scenario.startCommand('spare', { id: 'n2', 'data-dir': 'copy' }));
  expect(exitCode, stderr).toBe(5);
  expect(stderr).toMatch(
    /^error: the data directory copy belongs to n3 in raft mode; start it with --id n3 --mode raft, or choose another/m,
  );
});

scenario('a data directory in use is refused, with the pid of its node', async (scenario) => {
  await scenario.plan('n1', 'n2', 'n3', 'spare');
  const node = await scenario.start('n1');
  const { exitCode, stderr } = await scenario.cli(scenario.startCommand('spare', { id: 'n1', 'data-dir': 'data-n1' }));
  expect(exitCode, stderr).toBe(5);
  expect(stderr).toContain(`data directory data-n1 is locked by process ${node.pid}; stop that node`);
});

scenario(
  'a node with the data of another cluster is not listened to, and both clusters are named',
  async (scenario) => {
    await scenario.startAll();
    const theirs = (await scenario.status('n1'))?.clusterId ?? '';
    await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.node(id).kill()));
    // A majority without data bootstraps a new cluster.
    await Promise.all(['n1', 'n2'].map((id) => scenario.start(id, { 'data-dir': `new-${id}` })));
    const ours = await scenario.until(
      'the new cluster has a name',
      async () => (await scenario.status('n1'))?.clusterId || false,
    );
    expect(ours).not.toBe(theirs);

    const stranger = await scenario.start('n3');
    await stranger.waitForOutput(
      `n1 belongs to cluster ${ours}, n3 to cluster ${theirs}: give one of them another data directory or other --peers`,
    );
  },
);

scenario('a node id that is in use is refused, and the node does not take part', async (scenario) => {
  await scenario.startAll();
  await scenario.plan('spare');
  const duplicate = scenario.spawn('second n1', scenario.startCommand('spare', { id: 'n1' }));
  await duplicate.waitForOutput('n1 is up; stop it first, or start this one with another --id');
  const report = await scenario.status('n2');
  expect(report?.nodes.map((node) => node.clientAddress)).not.toContain(scenario.planOf('spare').client);
  expect(report?.nodes).toHaveLength(3);
});

scenario('a data directory in use is refused even after all its files have been deleted', async (scenario) => {
  await scenario.plan('n1', 'n2', 'n3', 'spare');
  const node = await scenario.start('n1');
  node.signal('SIGSTOP');
  const folder = join(scenario.folder, 'data-n1');
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
  const { exitCode, stderr } = await scenario.cli(scenario.startCommand('spare', { id: 'n1', 'data-dir': 'data-n1' }));
  expect(exitCode, stderr).toBe(5);
  expect(readdirSync(folder)).toEqual([]);
  await node.kill();
});
