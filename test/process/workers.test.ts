/** Tests that the workers of `node start --workers` act and fail as one machine. */
import { expect } from 'vitest';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { machineOf } from '../../src/service/reports/status/machines.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll } from './harness.js';

const KEYS = Array.from({ length: 500 }, (_, i) => `fruit:${i}`);
const MIB = 1024 ** 2;

function isSpread({ nodes, map }: ClusterReport): boolean {
  const machines = new Map(nodes.map((node) => [node.nodeId, machineOf(node)]));
  const counts = map?.groups.map(({ positions }) => new Set(positions.map(({ holder }) => machines.get(holder))).size);
  return nodes.filter(({ role }) => role === 'worker').length === 9 && counts?.every((count) => count === 3) === true;
}

eccScenario(
  'three machines with four workers each lose no key when one is killed',
  async (scenario) => {
    await scenario.startAll({ 'max-memory': '1gb' });
    const { nodes, leader } = await scenario.until('all workers have joined', async () => {
      const report = await untilRedundant(scenario);
      const leader = report.nodes.find(({ role }) => role === 'leader')?.nodeId;
      return isSpread(report) && leader !== undefined && { ...report, leader };
    });
    expect(nodes.filter(({ role }) => role !== 'worker').map(({ nodeId }) => nodeId)).toEqual(scenario.founders);
    expect(new Set(nodes.map(({ capBytes }) => capBytes))).toEqual(new Set([256 * MIB]));

    const survivors = scenario.founders.filter((id) => id !== leader);
    const client = scenario.client(...survivors);
    const entries = KEYS.map((key) => [key, key] as const);
    await setAll(scenario, client, entries);
    await untilRedundant(scenario);
    // A frozen supervisor restarts no worker, and its open channels keep them from handing over.
    scenario.node(leader).signal('SIGSTOP');
    for (const node of nodes) if (machineOf(node) === leader) process.kill(node.pid, 'SIGKILL');
    await scenario.node(leader).kill();
    expect(await readAll(scenario, client, KEYS)).toEqual(KEYS);
    await setAll(scenario, client, entries);

    // The output of a killed supervisor closes only when its workers have exited too.
    await Promise.all(survivors.map((id) => scenario.node(id).kill()));
  },
  { mode: 'ecc', nodes: 3, workers: 4 },
);
