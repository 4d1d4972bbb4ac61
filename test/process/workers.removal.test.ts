/** Tests that the removal of a machine with workers can be completed after the Raft leader has died during it. */
import { expect } from 'vitest';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { machineOf } from '../../src/service/reports/status/machines.js';
import { positionsLeft } from '../../src/service/reports/status/node-positions.js';
import { eccScenario, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const KEYS = Array.from({ length: 500 }, (_, i) => `fruit:${i}`);
const valueOf = (key: string): string => key.padEnd(2_000, '.');
const workersOf = (machine: string): string[] => [machine, `${machine}-w2`];
const membersOf = ({ nodes }: ClusterReport): string[] => nodes.map(({ nodeId }) => nodeId).sort();

/** Waits until the workers of these machines all hold shards, and each group is in sync on three machines. */
function untilSpread(scenario: Scenario, machines: readonly string[]): Promise<ClusterReport> {
  return scenario.until(`the groups are spread over ${machines.join(', ')}`, async () => {
    const report = await untilRedundant(scenario, machines[0]);
    const machineById = new Map(report.nodes.map((node) => [node.nodeId, machineOf(node)]));
    const isSpread = report.map?.groups.every(
      ({ positions }) => new Set(positions.map(({ holder }) => machineById.get(holder))).size === 3,
    );
    return isSpread === true && machines.flatMap(workersOf).every((id) => positionsLeft(report, id) > 0) && report;
  });
}

eccScenario(
  'a machine whose removal a leader change interrupts stays a member, and leaves with its workers at the next request',
  async (scenario) => {
    // The rate limit keeps the removal in progress for many seconds, however fast the machine is.
    await scenario.startAll({ 'recovery-rate': '64kb', compression: 'off' });
    await untilSpread(scenario, scenario.founders);
    await setAll(
      scenario,
      scenario.client(),
      KEYS.map((key) => [key, valueOf(key)]),
    );
    const before = await untilSpread(scenario, scenario.founders);
    const leader = await scenario.leader();
    const survivors = scenario.founders.filter((id) => id !== leader);
    const [queried = '', leaving = ''] = survivors;
    const held = (report: ClusterReport): number => positionsLeft(report, ...workersOf(leaving));
    // Rebalancing also moves shard positions, but only a removal takes a machine below its share.
    const fairShare = positionsLeft(before, ...membersOf(before)) / scenario.founders.length;
    const remove = ['cluster', 'remove', leaving, '--endpoints'];

    // The command knows only the leader, so it cannot repeat its request to the next one.
    const interrupted = scenario.cli([...remove, scenario.planOf(leader).client, '--timeout', '5m']);
    await scenario.until(`a shard position has moved away from ${leaving}`, async () => {
      const report = await scenario.status(queried);
      return report !== undefined && held(report) < Math.min(held(before), fairShare);
    });
    // A frozen supervisor restarts no worker, and its open channels keep them from handing over.
    scenario.node(leader).signal('SIGSTOP');
    for (const node of before.nodes) if (machineOf(node) === leader) process.kill(node.pid, 'SIGKILL');
    await scenario.node(leader).kill();
    await scenario.leader(...survivors);
    const { exitCode, stderr } = await interrupted;
    expect([exitCode, stderr]).toEqual([4, expect.stringContaining('may or may not have been applied')]);
    const during = await scenario.untilServing(...survivors);
    expect(membersOf(during)).toEqual(membersOf(before));
    expect(held(during)).toBeGreaterThan(0);
    expect(await readAll(scenario, scenario.client(...survivors), KEYS)).toEqual(KEYS.map(valueOf));

    await scenario.start(leader);
    await untilRedundant(scenario, queried);
    const repeated = await scenario.cli([...remove, scenario.planOf(queried).client, '--timeout', '5m']);
    expect(repeated.exitCode, repeated.stderr).toBe(0);
    await scenario.node(leaving).kill();
    const staying = scenario.founders.filter((id) => id !== leaving);
    const after = await untilSpread(scenario, staying);
    expect(membersOf(after)).toEqual(staying.flatMap(workersOf));
    expect(held(after)).toBe(0);
    expect(await readAll(scenario, scenario.client(...staying), KEYS)).toEqual(KEYS.map(valueOf));
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 }, workers: 2 },
);
