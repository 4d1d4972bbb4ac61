import { expect, test } from 'vitest';
import { pause } from './administrator.js';
import { FAULT_FREE_RAFT, faultFreeEcc } from './directed/calm-parameters.js';
import { type Director, processOf, runScenario } from './directed/director.js';
import type { SimNode } from './node.js';
import { runWith } from './run.js';
import type { World } from './world.js';

test('a founder that moves before it has learned its cluster id is found by its peer', async () => {
  const direct = async (world: World): Promise<void> => {
    const hasClusterId = ({ disk }: SimNode): boolean => disk.identity()?.clusterId !== undefined;
    while (!world.nodes.some(hasClusterId)) await pause(world, 0.05);
    const late = world.nodes.filter((node) => !hasClusterId(node));
    expect(late).toHaveLength(1);
    // The leader saves its commit index meanwhile.
    for (const node of late) node.crash();
    await pause(world, 1_000);
    for (const node of world.nodes) node.crash();
    for (const node of late) node.move(world.machines.unused());
  };
  const { verdict } = await runWith(1, { ...FAULT_FREE_RAFT, nodes: 2 }, { direct });
  expect(verdict).toEqual({ type: 'passed' });
});

test('a node that has moved finds a leader that has moved too, and is no founder', async () => {
  const steps = async (sim: Director): Promise<void> => {
    const [founder, joiner] = [sim.node('n1'), sim.node('n6')];
    for (const node of [founder, joiner]) node.crash();
    joiner.move(sim.world.machines.unused());
    joiner.start();
    const lead = (): boolean => {
      const leader = sim.world.leader()?.proc;
      const raftId = processOf(joiner).view?.raftId ?? 0;
      leader?.controlThread.post(() => leader.control['participant']?.['raft'].transferLeader(raftId));
      return sim.world.leader() === joiner;
    };
    await sim.until('the joiner leads', lead, 200);
    founder.move(sim.world.machines.unused());
    founder.start();
    await sim.untilHealthy();
  };
  const parameters = { ...faultFreeEcc({ joiners: { count: 1, as: 'nodes' } }), nodes: 6 };
  const { verdict } = await runScenario([parameters, steps], 1);
  expect(verdict).toEqual({ type: 'passed' });
});
