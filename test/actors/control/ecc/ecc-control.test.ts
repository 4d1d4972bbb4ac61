import { beforeEach, describe, expect, test } from 'vitest';
import { snapshotName } from '../../../../src/actors/snapshots/snapshot-files.js';
import { asDcacheError } from '../../../../src/base/errors.js';
import {
  DEFAULT_ECC_TIMINGS,
  quietAfterElectionMs,
  withDrift,
} from '../../../../src/core/cluster/leases/ecc-timings.js';
import type { GroupEpoch } from '../../../../src/core/cluster/leases/heartbeat.js';
import { sameMember, type Group } from '../../../../src/core/cluster/map/cluster-map.js';
import { EccCluster, type EccNode } from '../ecc-cluster.js';

const { heartbeatMs, leaseMs, linkTimeoutMs, minElectionTimeoutMs } = DEFAULT_ECC_TIMINGS;

let cluster: EccCluster;
beforeEach(() => {
  cluster = new EccCluster(2, 1);
});

const isMember = (group: Group | undefined, { self }: EccNode): boolean =>
  group?.inSync.some((member) => sameMember(member, self)) ?? false;
const isInSync = (observer: EccNode, node: EccNode): boolean =>
  observer.map.groups.some((group) => isMember(group, node));
const silence = ({ raftId }: EccNode): unknown => cluster.silent.add(raftId);

test('nodes that found a cluster create its groups and hold leases', async () => {
  await cluster.settle();
  for (const node of cluster.nodes) {
    expect(node.map).toMatchObject({ k: 2, m: 1 });
    expect(node.map.groups.map(({ epoch, inSync }) => [epoch, inSync.length])).toEqual([
      [1, 3],
      [1, 3],
      [1, 3],
    ]);
    expect(node.failures).toEqual([]);
  }
});

test('leases are renewed for as long as heartbeats are answered', async () => {
  await cluster.settle();
  for (let i = 0; i < 30; i++) {
    await cluster.scheduler.advance(100);
    expect(cluster.nodes.map(({ holdsLease }) => holdsLease)).toEqual([true, true, true]);
  }
});

test('a silent node loses its lease before the others remove it', async () => {
  await cluster.settle();
  await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
  const [lost, other] = cluster.followers;
  if (lost === undefined || other === undefined) throw new Error('three nodes have two followers');
  const lastLeaseEndMs = (): number => lost.lease.leaseEndMs;
  silence(lost);
  await cluster.until('the node is removed', () => !isInSync(other, lost));
  expect(lost.holdsLease).toBe(false);
  expect(cluster.scheduler.nowMs()).toBeGreaterThan(
    lastLeaseEndMs() + withDrift(DEFAULT_ECC_TIMINGS, leaseMs) - leaseMs,
  );
  await cluster.until('the node is removed from all groups', () =>
    other.map.groups.every(({ inSync }) => inSync.length === 2),
  );
  expect(other.map.groups.map(({ epoch }) => epoch)).toEqual([2, 2, 2]);
  expect(other.holdsLease).toBe(true);
});

test('a node that is down for too long loses its vote until it returns (I16)', async () => {
  const waitMs = 2_000;
  cluster = new EccCluster(3, 2, waitMs);
  await cluster.settle();
  const { leader } = cluster;
  const lost = cluster.followers.slice(0, 2);
  for (const node of lost) silence(node);
  await cluster.scheduler.advance(waitMs - 200);
  expect(leader.view?.voters).toHaveLength(5);
  await cluster.until('three vote', () => leader.view?.voters.length === 3);
  expect(leader.view).toMatchObject({ size: 5, needed: 3, up: 3 });

  cluster.silent.clear();
  // This transport has no handshakes.
  for (const { control } of lost) leader.control.admitPeer(control.nodeIdentity());
  await cluster.until('all nodes are voters again', () => leader.view?.voters.length === 5);
  await cluster.scheduler.advance(2 * waitMs);
  expect(leader.view?.voters).toEqual([1, 2, 3, 4, 5]);
});

test('a returning node joins as a learner, and is promoted when the primaries declare it complete', async () => {
  await cluster.settle();
  const lost = cluster.followers[0] as EccNode;
  silence(lost);
  const leader = cluster.leader;
  await cluster.until('the node is removed', () => leader.map.groups.every(({ inSync }) => inSync.length === 2));
  cluster.silent.clear();
  const restarted = await cluster.restart(lost);
  await cluster.until('it joins', () => leader.map.groups.every(({ joining }) => joining.length === 1));
  expect(restarted.self.incarnation).not.toBe(lost.self.incarnation);

  for (const node of cluster.nodes.filter((other) => other !== restarted)) {
    const declarations = leader.map.groups.flatMap(({ id: group, epoch, joining }) =>
      joining.flatMap((learner) =>
        [0, 1].map((position) => {
          const { joinIndex, ...member } = learner;
          return { group, position, epoch, learner: member, joinIndex };
        }),
      ),
    );
    node.setReport({ declarations });
  }
  await cluster.until('the node is in sync again', () =>
    restarted.map.groups.every(({ inSync }) => inSync.length === 3),
  );
  expect(restarted.map.groups.every((group) => isMember(group, restarted))).toBe(true);
});

test('a leader partitioned from the quorum grants no more leases, not even to itself', async () => {
  await cluster.settle();
  const { leader } = cluster;
  const partitionedAtMs = cluster.scheduler.nowMs();
  silence(leader);
  await cluster.scheduler.advance(3_000);
  expect(leader.lease.leaseEndMs).toBeLessThan(partitionedAtMs + minElectionTimeoutMs + leaseMs);
});

test('after the leader dies, the next one grants leases immediately and removes it after the quiet period', async () => {
  await cluster.settle();
  const dead = cluster.leader;
  silence(dead);
  await cluster.until('another node is leader', () =>
    cluster.nodes.some((node) => node !== dead && node.view?.role === 'leader'),
  );
  const next = cluster.nodes.find((node) => node !== dead && node.view?.role === 'leader') as EccNode;
  const leaderSinceMs = cluster.scheduler.nowMs();
  const living = cluster.nodes.filter((node) => node !== dead);
  await cluster.until('the others hold its leases', () =>
    living.every(({ lease }) => lease.leaseEndMs > leaderSinceMs + leaseMs),
  );
  expect(cluster.scheduler.nowMs() - leaderSinceMs).toBeLessThanOrEqual(2 * heartbeatMs);

  await cluster.until('the node has left every group', () => !isInSync(next, dead));
  expect(cluster.scheduler.nowMs() - leaderSinceMs).toBeGreaterThanOrEqual(
    quietAfterElectionMs(DEFAULT_ECC_TIMINGS) - 10,
  );
});

test('a node whose main thread hangs is removed although its control thread runs', async () => {
  await cluster.settle();
  await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
  const [hung, other] = cluster.followers as [EccNode, EccNode];
  hung.mainHangs = true;
  await cluster.until('the node is removed', () => !isInSync(other, hung));
  expect(hung.holdsLease).toBe(false);
});

test('a primary with broken links is asked to release its group, and then leaves in a new epoch', async () => {
  await cluster.settle();
  await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
  const [faulty] = cluster.followers as [EccNode];
  const peers = cluster.nodes.filter((other) => other !== faulty);
  faulty.setReport({ unacknowledged: peers.map(({ self }) => ({ nodeId: self.nodeId, ageMs: linkTimeoutMs + 1 })) });
  await cluster.until('the request is made', () => faulty.letGo.length > 0);
  const request = faulty.letGo[0] as GroupEpoch;
  const isOut = (): boolean => !isMember(cluster.leader.map.groups[request.group], faulty);
  expect(isOut()).toBe(false);
  faulty.setReport({ letGo: [request] });
  await cluster.until('the node has left the group', isOut);
  expect(cluster.leader.map.groups[request.group]?.epoch).toBe(request.epoch + 1);
});

test('a primary that does not release its group gets no more leases for it', async () => {
  await cluster.settle();
  await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
  const [faulty] = cluster.followers as [EccNode];
  const peers = cluster.nodes.filter((other) => other !== faulty);
  faulty.setReport({ unacknowledged: peers.map(({ self }) => ({ nodeId: self.nodeId, ageMs: linkTimeoutMs + 1 })) });
  await cluster.until('the request is made', () => faulty.letGo.length > 0);
  const { group } = faulty.letGo[0] as GroupEpoch;
  await cluster.until('its lease excludes the group', () => faulty.lease.exceptGroups.includes(group));
  expect(isMember(cluster.leader.map.groups[group], faulty)).toBe(true);
  await cluster.until('the node has left the group', () => !isMember(cluster.leader.map.groups[group], faulty));
});

test('a restarted node has the map as soon as it has read its log', async () => {
  await cluster.settle();
  const [node] = cluster.followers as [EccNode];
  const { map } = cluster.leader;
  silence(node);
  const restarted = await cluster.restart(node);
  cluster.silent.clear();
  await cluster.until('the node knows the groups', () => restarted.map.groups.length > 0);
  expect(restarted.map.k).toBe(map.k);
  expect(restarted.view).toMatchObject({ size: 3, needed: 2 });
});

test("a node that restarts from a snapshot begins with the snapshot's map", async () => {
  await cluster.settle();
  const [node] = cluster.followers as [EccNode];
  const { map, mapIndex: index } = node;
  const term = node.view?.term ?? 0;
  const file = { name: snapshotName(index, term, 0), bytes: 0, checksum: 0 };
  node.control.snapshotWritten({ index, term, file });
  silence(node);
  const restarted = await cluster.restart(node);
  await cluster.scheduler.settle();
  expect([restarted.restored, restarted.mapIndex, restarted.map]).toEqual([index, index, map]);
});

test('serving needs k nodes, and at least a majority', () => {
  expect(new EccCluster(3, 1).nodes[0]?.view).toMatchObject({ size: 4, needed: 3 });
  expect(new EccCluster(2, 0).nodes[0]?.view).toMatchObject({ size: 2, needed: 2 });
});

describe('a node that is removed from the cluster', () => {
  /** Tracks the outcome of a promise without awaiting it. */
  const removing = ({ self }: EccNode): { outcome: string } => {
    const removal = { outcome: '' };
    cluster.leader.control.removeNode(self.nodeId).then(
      () => (removal.outcome = 'removed'),
      (error: unknown) => (removal.outcome = asDcacheError(error).code),
    );
    return removal;
  };
  const knows = (observer: EccNode, { self }: EccNode): boolean =>
    observer.view?.members.some(({ nodeId }) => nodeId === self.nodeId) ?? false;

  test('first releases its partitions and leaves its groups if it is up, and joins none again', async () => {
    await cluster.settle();
    await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
    const [node, other] = cluster.followers as [EccNode, EccNode];
    const removal = removing(node);
    await cluster.until('the node has left all groups', () => !isInSync(cluster.leader, node));
    expect(node.handedOver).toHaveLength(2); // it leads two of the six partitions, in different groups
    await cluster.until('the node has left the cluster', () => removal.outcome !== '');
    expect(removal.outcome).toBe('removed');
    expect([knows(cluster.leader, node), knows(other, node)]).toEqual([false, false]);
    await cluster.scheduler.advance(2_000);
    const joining = cluster.leader.map.groups.flatMap((group) => group.joining);
    expect([isInSync(cluster.leader, node), joining]).toEqual([false, []]);
  });

  test('is not waited for if it is down', async () => {
    await cluster.settle();
    const [node] = cluster.followers as [EccNode];
    silence(node);
    await cluster.until('the node has left all groups', () => !isInSync(cluster.leader, node));
    const removal = removing(node);
    await cluster.until('the node has left the cluster', () => removal.outcome !== '');
    expect([removal.outcome, node.handedOver]).toEqual(['removed', []]);
  });

  test('stays if fewer than k nodes would remain', async () => {
    await cluster.settle();
    const [node, other] = cluster.followers as [EccNode, EccNode];
    silence(other);
    await cluster.until('the other node is removed', () => !isInSync(cluster.leader, other));
    const removal = removing(node);
    await cluster.until('the request is refused', () => removal.outcome !== '');
    expect(removal.outcome).toBe('NOT_ENOUGH_NODES');
    await cluster.scheduler.advance(2_000);
    expect([isInSync(cluster.leader, node), knows(cluster.leader, node)]).toEqual([true, true]);
  });

  test('stays and rejoins its groups if the leader changes meanwhile', async () => {
    await cluster.settle();
    await cluster.scheduler.advance(quietAfterElectionMs(DEFAULT_ECC_TIMINGS));
    const [node] = cluster.followers as [EccNode];
    node.handsOver = false;
    const removal = removing(node);
    await cluster.until('the node has left a group', () =>
      cluster.leader.map.groups.some((group) => !isMember(group, node)),
    );
    cluster.leader.control.handOverLeadership();
    await cluster.until('that is reported', () => removal.outcome !== '');
    expect(removal.outcome).toBe('NO_LEADER');
    await cluster.until('it learns', () => cluster.leader.map.groups.some(({ joining }) => joining.length > 0));
    expect(knows(cluster.leader, node)).toBe(true);
  });
});

test('a leader finds a successor even just after it has reset its record of active peers', async () => {
  await cluster.settle();
  const { leader } = cluster;
  // The connections stay open, but replies are late.
  cluster.deliver = () => undefined;
  await cluster.scheduler.advance(minElectionTimeoutMs);
  expect(leader.control.handOverLeadership()).toBe(true);
});
