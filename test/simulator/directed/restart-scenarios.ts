/** Directs planned restarts of nodes that report much data (docs/internals/persistence.md, I144). */
import { restartGraceMs } from '../../../src/core/cluster/map/cluster-map.js';
import type { SimNode } from '../node.js';
import { faultFreeEcc } from './calm-parameters.js';
import { A, type Director, type Scenario } from './director.js';
import { expectValues, fillAll, set } from './retained-steps.js';

const REPLACE_AFTER_MS = 1_500;
const LARGE_NODES = {
  ...faultFreeEcc({ replaceAfterMs: REPLACE_AFTER_MS, positionLoads: { times: 20_000, cpus: 0 } }),
  nodes: 6,
};

/** Stops the primary of A after a handover, and returns it with its grace period. */
async function stopPrimary(sim: Director): Promise<readonly [SimNode, number]> {
  await fillAll(sim);
  // Nodes measure their positions every second.
  await sim.pass(1_500);
  await sim.untilHealthy();
  const node = sim.primary(A);
  await sim.moveLeadershipFrom(node);
  await new Promise<void>((resolve) => node.leave(resolve));
  const graceMs = restartGraceMs(sim.ecc.map, node.host);
  sim.expect(`the grace period of ${graceMs} ms exceeds both delays`, graceMs >= 4 * REPLACE_AFTER_MS);
  return [node, graceMs];
}

function positionsOf(sim: Director, { host }: SimNode): number {
  return sim.ecc.map.groups.filter(({ holders }) => holders.some((id) => id === host)).length;
}

function foldedSegmentsAt(sim: Director, node: SimNode): number {
  return [...sim.plane(node).proc.states()].reduce(
    (sum, { replica, position }) => sum + (replica.primary(position)?.store.partition.table.droppedCount ?? 0),
    0,
  );
}

export const RESTART_SCENARIOS: Record<string, Scenario> = {
  'a large node stops and never returns': [
    LARGE_NODES,
    async (sim) => {
      const [node, graceMs] = await stopPrimary(sim);
      const positions = positionsOf(sim, node);
      await set(sim, `${A}other`, 'ends the listing of former members');
      await sim.moveLeadershipFrom(sim.leader);
      await sim.pass(0.8 * graceMs);
      sim.expect('I144: the node keeps its positions', positionsOf(sim, node), positions);
      sim.expect('I144: its segments are not rebuilt', foldedSegmentsAt(sim, sim.primary(A)) > 0);
      await sim.pass(0.2 * graceMs);
      await sim.until('I144: it is replaced in the end', () => positionsOf(sim, node) === 0);
      await sim.until('it is no longer listed', () => sim.ecc.map.restarts === undefined);
      await expectValues(sim, 'no value is lost', ['old', 'old', 'old']);
    },
  ],

  'a large node restarts and then crashes': [
    LARGE_NODES,
    async (sim) => {
      const [node] = await stopPrimary(sim);
      node.start();
      await sim.pass(1_000);
      await sim.untilHealthy();
      await sim.pass(500);
      const positions = positionsOf(sim, node);
      node.crash();
      await sim.pass(3 * REPLACE_AFTER_MS);
      sim.expect('I144: a crash gets no grace period', positionsOf(sim, node) < positions);
    },
  ],
};
