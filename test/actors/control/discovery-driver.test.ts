/** Tests Sentinel discovery on three control actors, in virtual time. */
import { expect, test } from 'vitest';
import { reportOf } from '../../support/directories.js';
import { EccCluster, type EccNode } from './ecc-cluster.js';

async function startCluster(): Promise<EccCluster> {
  const cluster = new EccCluster(2, 1);
  await cluster.settle();
  for (const { control, raftId } of cluster.nodes) control.reportNode(reportOf(raftId));
  await cluster.until('each node has a name', () => new Set(namesAt(cluster.leader)).size === 3);
  return cluster;
}

function namesAt({ directory }: EccNode): readonly string[] {
  return directory?.names.map(({ nodeId }) => nodeId) ?? [];
}

/** Waits until the other nodes agree that no name points to `failed`. */
function untilNamesLeave(cluster: EccCluster, failed: EccNode): Promise<void> {
  return cluster.until('the names have moved', () => {
    const answers = cluster.nodes.filter((node) => node !== failed).map(namesAt);
    const agree = new Set(answers.map((names) => names.join())).size === 1;
    return agree && answers.every((names) => names.length === 3 && !names.includes(failed.self.nodeId));
  });
}

test.each(['leader', 'follower'])('master names move off a %s whose main thread hangs', async (role) => {
  const cluster = await startCluster();
  const hung = role === 'leader' ? cluster.leader : (cluster.followers[0] ?? expect.fail('there is a follower'));
  hung.mainHangs = true;
  await untilNamesLeave(cluster, hung);
  expect(cluster.leader.directory?.nodes.filter(({ isUp }) => !isUp).map(({ nodeId }) => nodeId)).toEqual([
    hung.self.nodeId,
  ]);
});

test('master names move off a leader that fails before announcing a manual failover', async () => {
  const cluster = await startCluster();
  const { leader } = cluster;
  const before = leader.directory?.names[0] ?? expect.fail('there is a master');
  leader.control.requestFailover({ index: 0, epoch: before.epoch });
  // The new directory is still in flight, and is lost.
  cluster.silent.add(leader.raftId);
  expect(namesAt(leader)[0]).not.toBe(before.nodeId);
  await untilNamesLeave(cluster, leader);

  cluster.silent.clear();
  await cluster.until('the old leader drops its own directory', () => {
    return new Set(cluster.nodes.map((node) => namesAt(node).join())).size === 1;
  });
});
