/** Tests that cross-partition transactions stay atomic and durable when journals cannot be written. */
import { expect, test } from 'vitest';
import { RELAXED_TIMEOUTS } from '../kv-conformance/processes.js';
import { FullDisks } from '../support/full-disk.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { untilRedundant } from './ecc-scene.js';
import { playScene, SCENE_TIMEOUT_MS, type Scene } from './harness.js';
import { Transactions } from './load/transactions.js';

async function fillDisk(scene: Scene, disks: FullDisks, id: string): Promise<void> {
  disks.fill(id);
  await scene.until(`${id} reports its full disk`, async () => {
    const node = (await scene.status(id))?.nodes.find(({ nodeId }) => nodeId === id);
    return node?.ecc?.persistence?.failure.includes('ENOSPC');
  });
}

async function fillTwoDisks(scene: Scene): Promise<void> {
  const { founders } = scene;
  const disks = new FullDisks(scene.folder);
  scene.environmentOf = (id) => disks.environmentOf(id);
  await scene.startAll({ ...RELAXED_TIMEOUTS.ecc, persist: 'always' });
  const transactions = await Transactions.start(scene);
  await transactions.untilCoordinatedBy(...founders);

  await fillDisk(scene, disks, 'n3');
  await transactions.untilCoordinatedBy('n1', 'n2');
  await scene.until('n3 has left all groups', async () => {
    const positions = (await scene.status('n1'))?.map?.groups.flatMap((group) => group.positions);
    return positions?.every(({ holder, state }) => (state === 'in-sync') === (holder !== 'n3'));
  });

  // No group can do without a second node. Only a transaction that a client has already sent may still succeed.
  await fillDisk(scene, disks, 'n2');
  const maxAcknowledged = transactions.acknowledged + founders.length;
  const refusedBefore = transactions.refusals.length;
  await scene.until('a transaction is refused for the full disk', () =>
    transactions.refusals.slice(refusedBefore).some((reply) => reply.includes('n2 cannot write to its disk')),
  );
  expect(transactions.acknowledged).toBeLessThanOrEqual(maxAcknowledged);

  disks.free('n2');
  disks.free('n3');
  await untilRedundant(scene);
  await transactions.untilCoordinatedBy(...founders);
  await transactions.settle();

  await Promise.all(founders.map((id) => scene.node(id).kill()));
  await Promise.all(founders.map((id) => scene.start(id)));
  await untilRedundant(scene);
  await transactions.settle();
}

test(
  'cross-partition transactions continue with one full disk, stop with two, and stay atomic and durable',
  { ...NEEDS_LINUX, timeout: SCENE_TIMEOUT_MS },
  () => playScene(fillTwoDisks, { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }),
);
