import { beforeEach, describe, expect, test } from 'vitest';
import { MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import type { NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, founders, member, nodeIdentity } from '../../../core/cluster/some-members.js';
import { SingleNodeLeader } from '../single-node-leader.js';

let node: SingleNodeLeader;
beforeEach(async () => {
  node = new SingleNodeLeader();
  await node.lead();
});

const names = (): string[] => node.members.list.map(({ nodeId, raftId }) => `${nodeId}=${raftId}`);

/** Runs the scheduler until the change has an outcome, and returns it. */
async function settled<T>(change: Promise<T>): Promise<T | { readonly code: string; readonly message: string }> {
  const outcome = change.catch((error: { code: string; message: string }) => error);
  await node.scheduler.settle();
  return outcome;
}

const joiner = nodeIdentity('n4', { controlAddress: '127.0.0.1:7204', clientAddress: '127.0.0.1:7104' });

describe('the version of the cluster', () => {
  const runTicks = async (): Promise<void> => {
    for (let tick = 0; tick < 5; tick++) node.membership.onTick();
    await node.scheduler.settle();
  };

  test('is raised once every member has announced a release that supports the next version', async () => {
    node = new SingleNodeLeader();
    await node.lead([member(1), member(2)]);
    node.membership.onPeerIdentity(nodeIdentity('n1', { raftId: 1 }));
    node.membership.onPeerIdentity(nodeIdentity('n2', { raftId: 2, newestVersion: MIN_CLUSTER_VERSION }));
    await runTicks();
    expect(node.members.version).toBe(MIN_CLUSTER_VERSION);
    node.membership.onPeerIdentity(nodeIdentity('n2', { raftId: 2 }));
    await runTicks();
    expect(node.members.version).toBe(NEWEST_CLUSTER_VERSION);
  });

  test('is raised to the minimum in the log even if a member has not been seen', async () => {
    node = new SingleNodeLeader();
    await node.lead([member(1), member(2)]);
    await runTicks();
    expect(node.members.loggedVersion).toBe(MIN_CLUSTER_VERSION);
  });

  test('is not raised while an older node is being admitted, and no older node is admitted once the upgrade is proposed', async () => {
    node.membership.onPeerIdentity(nodeIdentity('n1', { raftId: 1 }));
    await settled(node.membership.expect('n4'));
    const old = { ...joiner, newestVersion: MIN_CLUSTER_VERSION };
    const admission = node.membership.admit(old, false);
    await runTicks();
    expect(await admission).toMatchObject({ type: 'admitted' });
    expect(node.members.version).toBe(MIN_CLUSTER_VERSION);

    await settled(node.membership.remove('n4'));
    await settled(node.membership.expect('n4'));
    for (let tick = 0; tick < 5; tick++) node.membership.onTick();
    expect(await settled(node.membership.admit(old, false))).toMatchObject({ code: 'OVERLOADED' });
    expect(node.members.version).toBe(NEWEST_CLUSTER_VERSION);
  });
});

describe('a joining node', () => {
  test('is rejected if it is not expected, with the command that adds it', async () => {
    expect(await settled(node.membership.admit(joiner, false))).toMatchObject({
      code: 'NOT_A_MEMBER',
      message: 'the cluster does not expect a node named n4; run `dcache cluster add n4` first',
    });
  });

  test('is admitted as a learner under a new raft id once it is expected', async () => {
    await settled(node.membership.expect('n4'));
    expect(node.members.expected).toEqual(['n4']);
    const answer = await settled(node.membership.admit(joiner, false));
    expect(answer).toMatchObject({ type: 'admitted', raftId: 2, founders: [1] });
    expect(names()).toEqual(['n1=1', 'n4=2']);
    expect(node.confState.learners).toEqual([2]);
    expect(node.members.expected).toEqual([]);
  });

  test('is rejected if a node with its id is up', async () => {
    expect(await settled(node.membership.admit(nodeIdentity('n1'), false))).toMatchObject({ code: 'NODE_ID_IN_USE' });
  });

  test('is admitted from another address if the founder with its id never ran', async () => {
    node = new SingleNodeLeader();
    await node.lead([member(1), { ...member(2), clientAddress: '' }, member(3)]);
    const atOtherAddress = (nodeId: string): NodeIdentity => nodeIdentity(nodeId, { controlAddress: '10.0.0.9:7201' });
    expect(await settled(node.membership.admit(atOtherAddress('n2'), false))).toMatchObject({ type: 'admitted' });
    expect(await settled(node.membership.admit(atOtherAddress('n3'), false))).toMatchObject({ code: 'NODE_ID_IN_USE' });
  });

  test('is asked to retry while the cluster is being founded', async () => {
    const unbootstrapped = new SingleNodeLeader();
    await unbootstrapped.elect();
    await expect(unbootstrapped.membership.admit(joiner, false)).rejects.toMatchObject({ code: 'NO_LEADER' });
  });

  test('rejoins with a new Raft id after losing its data, but not while its previous process is connected', async () => {
    await settled(node.membership.expect('n4'));
    await settled(node.membership.admit(joiner, false));
    node.connected.set(2, joiner.controlAddress);
    const later = { ...joiner, incarnation: joiner.incarnation + 1 };
    expect(await settled(node.membership.admit(later, false))).toMatchObject({ code: 'NODE_ID_IN_USE' });
    node.connected.delete(2);
    expect(await settled(node.membership.admit(later, false))).toMatchObject({ type: 'admitted', raftId: 3 });
    expect(names()).toEqual(['n1=1', 'n4=3']);
  });

  test('is enrolled once, however often it asks', async () => {
    await settled(node.membership.expect('n4'));
    const first = await settled(node.membership.admit(joiner, false));
    expect(await settled(node.membership.admit(joiner, false))).toEqual(first);
    expect(names()).toEqual(['n1=1', 'n4=2']);
  });

  test('gets the enrollment of an earlier leader if that reply was lost', async () => {
    await settled(node.membership.expect('n4'));
    const first = await settled(node.membership.admit(joiner, false));
    const entries = node.log.lastIndex();
    node.membership.onLeadershipLost();
    expect(await settled(node.membership.admit(joiner, false))).toEqual(first);
    expect(node.log.lastIndex()).toBe(entries);
    const reported = { clientAddress: '10.0.0.1:7104', controlAddress: joiner.controlAddress };
    node.membership.onPeerIdentity({ ...joiner, raftId: 2, incarnation: joiner.incarnation + 1, ...reported });
    for (let i = 0; i < 5; i++) node.membership.onTick();
    await node.scheduler.settle();
    expect(node.members.byNodeId('n4')).toMatchObject({ ...reported, admittedIncarnation: joiner.incarnation });
  });

  test('rejoins empty from another address only as a replacement for the registered node', async () => {
    await settled(node.membership.expect('n4'));
    await settled(node.membership.admit(joiner, false));
    const atOtherAddress = { ...joiner, incarnation: joiner.incarnation + 1, controlAddress: '127.0.0.1:7904' };
    expect(await settled(node.membership.admit(atOtherAddress, false))).toMatchObject({
      code: 'NODE_ID_IN_USE',
      message: expect.stringMatching(
        /^n4 is registered at 127.0.0.1:7204, but .* 127.0.0.1:7904 .* --replace/,
      ) as string,
    });
    expect(await settled(node.membership.admit(atOtherAddress, true))).toMatchObject({ type: 'admitted', raftId: 3 });
    expect(node.members.byNodeId('n4')?.controlAddress).toBe('127.0.0.1:7904');
    node.connected.set(3, joiner.controlAddress);
    expect(await settled(node.membership.admit(joiner, true))).toMatchObject({
      code: 'NODE_ID_IN_USE',
      message: 'a node named n4 is up; stop it first, or start this one with another --id',
    });
  });
});

describe('removing a node', () => {
  test('drops it from the list and the configuration', async () => {
    await settled(node.membership.expect('n4'));
    await settled(node.membership.admit(joiner, false));
    await settled(node.membership.remove('n4'));
    expect(names()).toEqual(['n1=1']);
    expect(node.confState.learners).toEqual([]);
  });

  test('cancels an expected node', async () => {
    await settled(node.membership.expect('n4'));
    await settled(node.membership.remove('n4'));
    expect(node.members.expected).toEqual([]);
  });

  test('reports an unknown node', async () => {
    expect(await settled(node.membership.remove('n9'))).toMatchObject({ code: 'NOT_A_MEMBER' });
  });

  test('never removes the last voter', async () => {
    expect(await settled(node.membership.remove('n1'))).toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(names()).toEqual(['n1=1']);
  });
});

describe('expecting a node', () => {
  test('succeeds immediately if it is already expected', async () => {
    await settled(node.membership.expect('n4'));
    const entries = node.log.lastIndex();
    await settled(node.membership.expect('n4'));
    expect(node.log.lastIndex()).toBe(entries);
  });

  test.each([
    ['n1', /already a member/],
    ['N 4', /is not a valid node id/],
  ])('"%s" is refused', async (name, message) => {
    expect(await settled(node.membership.expect(name))).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message) as string,
    });
  });
});

test('an address that a member announces is logged once', async () => {
  node.membership.onPeerIdentity(
    nodeIdentity('n1', { raftId: 1, clientAddress: '10.0.0.1:7101', controlAddress: '127.0.0.1:7201' }),
  );
  const tick = async (): Promise<void> => {
    for (let i = 0; i < 5; i++) node.membership.onTick();
    await node.scheduler.settle();
  };
  await tick();
  expect(node.members.byNodeId('n1')).toEqual({ ...member(1), clientAddress: '10.0.0.1:7101' });
  const entries = node.log.lastIndex();
  await tick();
  expect(node.log.lastIndex()).toBe(entries);
});

test.each([
  { cluster: 'a new cluster records', hasFoundingVersion: true, recorded: true },
  { cluster: 'the cluster of an earlier release does not record', hasFoundingVersion: false, recorded: undefined },
])('$cluster which members run with --persist off', async ({ hasFoundingVersion, recorded }) => {
  node = new SingleNodeLeader();
  if (hasFoundingVersion) {
    await node.elect();
    node.membership.onPeerIdentity(nodeIdentity('n1', { raftId: 1 }));
    node.membership.proposeFounding(CLUSTER, founders('n1'));
  } else await node.lead([member(1)]);
  await node.scheduler.settle();
  await settled(node.membership.expect('n4'));
  await settled(node.membership.admit({ ...joiner, isPersistOff: true }, false));
  expect(node.members.byNodeId('n4')?.isPersistOff).toBe(recorded);
  for (const isPersistOff of [false, true]) {
    node.membership.onPeerIdentity({ ...joiner, raftId: 2, isPersistOff });
    for (let i = 0; i < 5; i++) node.membership.onTick();
    await node.scheduler.settle();
    expect(node.members.byNodeId('n4')?.isPersistOff).toBe(isPersistOff ? recorded : undefined);
  }
});

test('addresses that several members announce are logged together', async () => {
  await settled(node.membership.expect('n4'));
  await settled(node.membership.admit(joiner, false));
  const reported = { clientAddress: '10.0.0.1:7101', dataAddress: '10.0.0.1:7301' };
  for (const { nodeId, raftId, controlAddress } of node.members.list) {
    node.membership.onPeerIdentity(nodeIdentity(nodeId, { raftId, controlAddress, ...reported }));
  }
  for (let i = 0; i < 5; i++) node.membership.onTick();
  await node.scheduler.settle();
  expect(node.members.list).toMatchObject([reported, reported]);
});

test('a change that is uncommitted when leadership is lost has an unknown outcome', async () => {
  node.appliesImmediately = false;
  const change = node.membership.expect('n4');
  node.membership.onLeadershipLost();
  expect(await settled(change)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test('a copy of a running node is rejected, and a node that has moved is accepted', () => {
  const original = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER });
  node.membership.onPeerIdentity(original);
  node.connected.set(2, original.controlAddress);
  const atOtherAddress = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER, controlAddress: '10.0.0.9:7201' });
  expect(() => node.membership.onPeerIdentity(atOtherAddress)).toThrow(/is running at 127.0.0.1:7201/);
  node.connected.delete(2);
  expect(() => node.membership.onPeerIdentity(atOtherAddress)).not.toThrow();
});

test('a node that has moved is also accepted by a peer that is already connected to its new address', () => {
  node.membership.onPeerIdentity(nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER }));
  const controlAddress = '10.0.0.9:7201';
  node.connected.set(2, controlAddress);
  const moved = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER, controlAddress });
  expect(() => node.membership.onPeerIdentity(moved)).not.toThrow();
});

test('nothing is proposed after an uncommitted founding', async () => {
  const unbootstrapped = new SingleNodeLeader();
  await unbootstrapped.elect();
  const entries = unbootstrapped.log.lastIndex();
  for (let i = 0; i < 10; i++) unbootstrapped.membership.onTick();
  await unbootstrapped.scheduler.settle();
  expect(unbootstrapped.log.lastIndex()).toBe(entries);
});

describe('a machine with workers', () => {
  const admit = (nodeId: string, machine: string, workers: number, incarnation = 1): Promise<unknown> =>
    settled(node.membership.admit(nodeIdentity(nodeId, { machine, workers, incarnation }), false));

  beforeEach(async () => {
    await settled(node.membership.expect('n4'));
    for (const nodeId of ['n4', 'n4-w2', 'n4-w3']) await admit(nodeId, 'n4', 3);
  });

  test('is removed with workers that are down, even if each change is applied late', async () => {
    node.appliesImmediately = false;
    const removal = node.membership.remove('n4');
    for (let step = 0; step < 3; step++) {
      await node.scheduler.advance(100);
      node.raft.onApplied(node.committed.at(-1)?.index ?? 0);
    }
    await removal;
    expect(names()).toEqual(['n1=1']);
  });

  test('keeps its workers if it is the only voter', async () => {
    await admit('n1-w2', 'n1', 2);
    await expect(node.membership.remove('n1')).rejects.toThrow('only voter');
    expect(names()).toContain('n1-w2=5');
  });

  test('cannot return on an empty disk with fewer workers', async () => {
    const refusal = { code: 'CONFIG_INVALID', message: expect.stringContaining('--workers 3') as string };
    expect(await admit('n4', '', 0, 2)).toMatchObject(refusal);
    expect(await admit('n4-w2', 'n4', 2, 2)).toMatchObject(refusal);
    expect(await admit('n4', 'n4', 3, 2)).toMatchObject({ type: 'admitted' });
  });
});
