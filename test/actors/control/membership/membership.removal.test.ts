/** Tests a leader change between the membership changes that remove the workers of a machine. */
import { expect, test } from 'vitest';
import { nodeIdentity } from '../../../core/cluster/some-members.js';
import { SingleNodeLeader } from '../single-node-leader.js';

test('a removal that loses its leader after one worker keeps the machine a member, and can be repeated', async () => {
  const node = new SingleNodeLeader();
  const { membership, raft, scheduler } = node;
  const names = (): string[] => node.members.list.map(({ nodeId }) => nodeId);
  await node.lead();
  await Promise.all([membership.expect('n4'), scheduler.settle()]);
  for (const nodeId of ['n4', 'n4-w2', 'n4-w3'])
    await Promise.all([
      membership.admit(nodeIdentity(nodeId, { machine: 'n4', workers: 3 }), false),
      scheduler.settle(),
    ]);

  // Raft accepts the second change only once the first has been applied.
  node.appliesImmediately = false;
  const interrupted = membership.remove('n4').catch((error: unknown) => error);
  await scheduler.settle();
  expect(names()).toEqual(['n1', 'n4', 'n4-w3']);

  raft.step([{ type: 'heartbeat', from: 2, to: 1, term: raft.status().hardState.term + 1, commit: 0, readCounter: 0 }]);
  membership.onLeadershipLost();
  node.appliesImmediately = true;
  raft.onApplied(node.committed.at(-1)?.index ?? 0);
  await scheduler.advance(100);
  expect(node.softState).toEqual({ leader: 2, role: 'follower' });
  expect(await interrupted).toMatchObject({ code: 'NO_LEADER' });
  expect(names()).toEqual(['n1', 'n4', 'n4-w3']);

  await node.elect();
  await Promise.all([membership.remove('n4'), scheduler.advance(100)]);
  expect(names()).toEqual(['n1']);
  expect(node.confState).toMatchObject({ voters: [1], learners: [] });
});
