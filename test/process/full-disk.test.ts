/** Tests that cross-partition transactions stay atomic and durable when journals cannot be written. */
import { expect, test } from 'vitest';
import { FullDisks } from '../support/full-disk.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { untilRedundant } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';
import { Transactions } from './load/transactions.js';

async function fillDisk(scenario: Scenario, disks: FullDisks, id: string): Promise<void> {
  disks.fill(id);
  await scenario.until(`${id} reports its full disk`, async () => {
    const node = (await scenario.status(id))?.nodes.find(({ nodeId }) => nodeId === id);
    return node?.ecc?.persistence?.failure.includes('ENOSPC');
  });
}

async function fillTwoDisks(scenario: Scenario): Promise<void> {
  const { founders } = scenario;
  const disks = new FullDisks(scenario.folder);
  scenario.environmentOf = (id) => disks.environmentOf(id);
  await scenario.startAll({ persist: 'always' });
  const transactions = await Transactions.start(scenario);
  await transactions.untilCoordinatedBy(...founders);

  await fillDisk(scenario, disks, 'n3');
  await transactions.untilCoordinatedBy('n1', 'n2');
  await scenario.until('n3 has left all groups', async () => {
    const positions = (await scenario.status('n1'))?.map?.groups.flatMap((group) => group.positions);
    return positions?.every(({ holder, state }) => (state === 'in-sync') === (holder !== 'n3'));
  });

  // No group can do without a second node. Only a transaction that a client has already sent may still succeed.
  await fillDisk(scenario, disks, 'n2');
  const maxAcknowledged = transactions.acknowledged + founders.length;
  const refusedBefore = transactions.refusals.length;
  await scenario.until('a transaction is refused for the full disk', () =>
    transactions.refusals.slice(refusedBefore).some((reply) => reply.includes('n2 cannot write to its disk')),
  );
  expect(transactions.acknowledged).toBeLessThanOrEqual(maxAcknowledged);

  disks.free('n2');
  disks.free('n3');
  await untilRedundant(scenario);
  await transactions.untilCoordinatedBy(...founders);
  await transactions.settle();

  await Promise.all(founders.map((id) => scenario.node(id).kill()));
  await Promise.all(founders.map((id) => scenario.start(id)));
  await untilRedundant(scenario);
  await transactions.settle();
}

test(
  'cross-partition transactions continue with one full disk, stop with two, and stay atomic and durable',
  { ...NEEDS_LINUX, timeout: SCENARIO_TIMEOUT_MS },
  () => runScenario(fillTwoDisks, { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }),
);
