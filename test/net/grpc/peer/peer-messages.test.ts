import { expect, test } from 'vitest';
import type { JoinAnswer } from '../../../../src/actors/control/ports.js';
import type { RaftId } from '../../../../src/base/ids.js';
import { readJoinAnswer, readNodeIdentity, writeJoinAnswer } from '../../../../src/net/grpc/peer/peer-messages.js';
import { CLUSTER, nodeIdentity } from '../../../core/cluster/some-members.js';

test('a valid identity is accepted unchanged', () => {
  const other = nodeIdentity('n1', { raftId: 4, clusterId: CLUSTER });
  expect(readNodeIdentity({ ...other })).toEqual(other);
});

test.each([
  ['no identity', undefined, 'the first message of a stream must identify its sender'],
  ['a malformed name', { nodeId: 'N 1' }, 'malformed node id'],
  ['an unknown mode', { mode: 'mirror' }, 'unknown mode'],
  ['a fractional Raft ID', { raftId: 0.5 }, 'malformed raft id'],
  ['an oversized address', { clientAddress: 'x'.repeat(10_000) }, 'an address or id is too long'],
])('%s is refused', (_, changed, message) => {
  const wire = changed === undefined ? undefined : { ...nodeIdentity('n1'), ...changed };
  expect(() => readNodeIdentity(wire)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', message }));
});

test.each<JoinAnswer>([
  { type: 'admitted', raftId: 4 as RaftId, clusterId: CLUSTER, founders: [1, 2, 3] },
  { type: 'ask-leader', controlAddress: '10.0.0.1:7201' },
  { type: 'ask-leader', controlAddress: undefined },
])('an answer to a join request round-trips: $type', (answer) => {
  expect(readJoinAnswer(writeJoinAnswer(answer))).toEqual(answer);
});

test('an admission without founders is refused: its raft id could not be used', () => {
  const wire = { raftId: 4, clusterId: CLUSTER, leaderAddress: '', founders: [] };
  expect(() => readJoinAnswer(wire)).toThrow('malformed reply to a join request');
});
