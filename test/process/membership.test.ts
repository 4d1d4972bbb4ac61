/** Tests nodes that join, leave permanently, and return without their data. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { getText, scenario, setText } from './harness.js';

const sizeOf = (report: ClusterReport | undefined): number | undefined => report?.nodes[0]?.clusterSize;

scenario(
  'a node whose data directory was deleted joins again under a new raft id, and three vote',
  async (scenario) => {
    await scenario.startAll();
    const leader = await scenario.leader();
    const lost = leader === 'n2' ? 'n3' : 'n2';
    const before = (await scenario.status(leader))?.nodes.find((node) => node.nodeId === lost);
    await setText(scenario.client(leader), 'fruit', 'cherry');

    await scenario.node(lost).kill();
    rmSync(join(scenario.folder, `data-${lost}`), { recursive: true });
    await scenario.start(lost);

    const report = await scenario.until(`${lost} is a voter again`, async () => {
      const seen = await scenario.status(leader);
      const row = seen?.nodes.find((node) => node.nodeId === lost);
      return row?.role === 'follower' && seen?.nodes.length === 3 ? seen : undefined;
    });
    const after = report.nodes.find((node) => node.nodeId === lost);
    expect(after?.raftId).toBeGreaterThan(3);
    expect(after?.raftId).not.toBe(before?.raftId);
    expect(sizeOf(report)).toBe(3);
    expect(await getText(scenario.client(lost), 'fruit')).toBe('cherry');
  },
);

scenario('another machine replaces a node only if it is configured to', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const lost = leader === 'n2' ? 'n3' : 'n2';
  await setText(scenario.client(leader), 'fruit', 'cherry');
  const { control: before } = scenario.planOf(lost);
  await scenario.node(lost).kill();
  await scenario.plan(lost);
  const { control: now } = scenario.planOf(lost);
  const command = scenario.startCommand(lost, { 'data-dir': join(scenario.folder, 'elsewhere') });

  const refused = scenario.spawn(lost, command);
  await refused.waitForOutput(
    `${lost} is registered at ${before}, but this node connects from ${now} with an empty data directory`,
  );
  await refused.waitForOutput('start it with --replace');
  await refused.kill();

  const watched = scenario.cli([
    'cluster',
    'recover',
    lost,
    '--wait',
    '2m',
    '--json',
    '--endpoints',
    scenario.planOf(leader).client,
  ]);
  scenario.spawn(lost, [...command, '--replace']);
  expect(await watched).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('"verdict":"whole"') as string });
  expect(await getText(scenario.client(lost), 'fruit')).toBe('cherry');
  expect((await scenario.status(leader))?.nodes.find(({ nodeId }) => nodeId === lost)?.controlAddress).toBe(now);
});

scenario('cluster add lets a fourth node in, cluster remove takes it out', async (scenario) => {
  await scenario.startAll();
  await scenario.plan('n4');
  await setText(scenario.client('n1'), 'fruit', 'cherry');

  const early = scenario.spawn('n4', scenario.startCommand('n4'));
  await early.waitForOutput('the cluster does not expect a node named n4; run `');

  const added = await scenario.cli(['cluster', 'add', 'n4']);
  expect(added).toMatchObject({ exitCode: 0, stderr: '' });
  expect(added.stdout).toContain('n4 may join');
  await scenario.until('n4 is the fourth voter', async () => sizeOf(await scenario.status('n1')) === 4);
  await scenario.untilEqual('n1', 'n2', 'n3', 'n4');
  expect(await getText(scenario.client('n4'), 'fruit')).toBe('cherry');

  const removed = await scenario.cli(['cluster', 'remove', 'n4']);
  expect(removed).toEqual({ exitCode: 0, stdout: 'n4 is no longer a member\n', stderr: '' });
  await scenario.until('three vote', async () => sizeOf(await scenario.status('n1')) === 3);
  await early.waitForOutput('n4 was removed from the cluster');

  const again = await scenario.cli(['cluster', 'remove', 'n4']);
  expect(again.exitCode).toBe(5);
  expect(again.stderr).toMatch(/^error: the cluster has no node named n4; see `.*dcache cluster status.*`\n$/);
});

scenario('removing the leader leaves a cluster that serves', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const others = [...scenario.plans.keys()].filter((id) => id !== leader);
  await setText(scenario.client(...others), 'fruit', 'cherry');

  // On a busy machine another leader may have been elected meanwhile. The error says so, and the change has no effect.
  await scenario.until('the leader is removed', async () => {
    const { exitCode } = await scenario.cli(['cluster', 'remove', leader]);
    expect([0, 3]).toContain(exitCode);
    return exitCode === 0;
  });
  expect(others).toContain(await scenario.leader(...others));
  await scenario.until('two vote', async () => sizeOf(await scenario.status(others[0] ?? '')) === 2);
  expect(await getText(scenario.client(...others), 'fruit')).toBe('cherry');
});
