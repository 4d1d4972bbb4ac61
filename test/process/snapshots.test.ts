/**
 * Tests snapshots with real processes: they are taken, sent to a follower that is too far behind, and restored after a
 * crash.
 */
import { join } from 'node:path';
import { expect } from 'vitest';
import { scenario } from './harness.js';
import { expectAll, load, OFTEN, snapshotsOf } from './snapshot-scenario.js';

const STALL_SNAPSHOT = `--require ${JSON.stringify(join(import.meta.dirname, 'stall-snapshot.cjs'))}`;

scenario('a follower that is too far behind is sent a snapshot and catches up', async (scenario) => {
  await scenario.startAll(OFTEN);
  const leader = await scenario.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scenario.node(late).kill();
  await load(scenario.client(leader), 0, 400);
  // A snapshot may be in progress, and the previous one is deleted when it is complete.
  await scenario.until('one snapshot is left', () => Promise.resolve(snapshotsOf(scenario, leader).length === 1));

  await scenario.start(late, OFTEN);
  await scenario.untilEqual();
  expect(scenario.node(late).stderr).toContain('state restored from a snapshot');
  await expectAll(scenario.client(late), 400);
});

scenario('a node killed while it receives a snapshot has all data after a restart', async (scenario) => {
  await scenario.startAll(OFTEN);
  const leader = await scenario.leader();
  const late = leader === 'n3' ? 'n2' : 'n3';
  await scenario.node(late).kill();
  const client = scenario.client(leader);
  await load(client, 0, 400);
  const unfinished = (): string[] => snapshotsOf(scenario, late).filter((name) => name.endsWith('.unfinished'));
  const leftovers: string[] = [];
  // The node's log is too short for a snapshot of its own, so the stalled file is one that it receives.
  for (const [round, step] of ['partly written', 'flushed', 'renamed'].entries()) {
    scenario.environmentOf = () => ({ NODE_OPTIONS: STALL_SNAPSHOT, STALL_SNAPSHOT: step });
    const node = await scenario.start(late, OFTEN);
    await node.waitForOutput(`snapshot stalled: ${step}`);
    await node.kill();
    expect(node.stderr, step).not.toContain('state restored from a snapshot');
    if (step !== 'renamed') expect(unfinished(), step).not.toEqual([]);
    leftovers.push(...unfinished());
    await load(client, 400 + 20 * round, 420 + 20 * round);
  }
  scenario.environmentOf = () => ({});
  const restored = await scenario.start(late, OFTEN);
  await restored.waitForOutput('state restored from a snapshot');
  await restored.kill();
  await load(client, 460, 480);

  await scenario.start(late, OFTEN);
  await scenario.untilEqual();
  await expectAll(scenario.client(late), 480);
  expect(unfinished().filter((name) => leftovers.includes(name))).toEqual([]);
  await scenario.until('no snapshot is being written', () => unfinished().length === 0);
});

scenario('after a kill of all, the state begins with the snapshots and nothing is missing', async (scenario) => {
  await scenario.startAll(OFTEN);
  await load(scenario.client(), 0, 300);
  const ids = ['n1', 'n2', 'n3'];
  await scenario.until('every node has taken or received a snapshot', () =>
    ids.every((id) => /snapshot taken|state restored from a snapshot/.test(scenario.node(id).stderr)),
  );
  // Later entries are flushed after the record of the snapshot.
  await load(scenario.client(), 0, 20);
  await scenario.untilEqual();
  await Promise.all(ids.map((id) => scenario.node(id).kill()));
  await Promise.all(ids.map((id) => scenario.start(id, OFTEN)));
  await scenario.untilServing();
  await scenario.untilEqual();
  for (const id of ids) {
    expect(scenario.node(id).stderr, id).toContain('state restored from a snapshot');
    await expectAll(scenario.client(id), 300);
  }
});
