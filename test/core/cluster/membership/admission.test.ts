import { expect, test } from 'vitest';
import { decideAdmission, type PeerAnswer } from '../../../../src/core/cluster/membership/admission.js';
import type { NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, founders, OTHER_CLUSTER, nodeIdentity, THREE } from '../some-members.js';

const answer = (other: NodeIdentity, address = `${other.nodeId}:7200`): PeerAnswer => ({
  address,
  nodeIdentity: other,
});

test('a lone founder waits and reports the missing nodes', () => {
  expect(decideAdmission(nodeIdentity('n2'), THREE, [])).toEqual({
    type: 'wait',
    up: 1,
    needed: 2,
    missing: ['n1', 'n3'],
  });
});

test('a majority of the founders founds the cluster, with Raft ids in the order of their names', () => {
  const [n1, n2, n3] = [nodeIdentity('n1'), nodeIdentity('n2'), nodeIdentity('n3')];
  expect(decideAdmission(n3, THREE, [answer(n1)])).toEqual({ type: 'found', raftId: 3 });
  expect(decideAdmission(n1, founders('n3', 'n2', 'n1'), [answer(n2), answer(n3)])).toEqual({
    type: 'found',
    raftId: 1,
  });
});

test('a cluster of one is founded by its only member', () => {
  expect(decideAdmission(nodeIdentity('n1'), founders('n1'), [])).toEqual({ type: 'found', raftId: 1 });
});

test('two of four is not a majority', () => {
  const four = founders('n1', 'n2', 'n3', 'n4');
  expect(decideAdmission(nodeIdentity('n1'), four, [answer(nodeIdentity('n2'))])).toMatchObject({
    type: 'wait',
    up: 2,
    needed: 3,
  });
});

test('an existing cluster of any peer is joined, because an empty directory may mean lost data', () => {
  const existing = nodeIdentity('n2', { clusterId: CLUSTER, raftId: 2 });
  const answers = [answer(nodeIdentity('n1')), answer(existing, 'there:1')];
  expect(decideAdmission(nodeIdentity('n3'), THREE, answers)).toEqual({ type: 'join', via: ['there:1'] });
});

test('a node that is not an initial member cannot found the cluster, but may join', () => {
  const joiner = nodeIdentity('n4');
  const all = ['n1', 'n2', 'n3'].map((nodeId) => answer(nodeIdentity(nodeId)));
  expect(decideAdmission(joiner, THREE, all)).toMatchObject({ type: 'wait', up: 3, missing: [] });
  const member = answer(nodeIdentity('n1', { clusterId: CLUSTER }), 'there:1');
  expect(decideAdmission(joiner, THREE, [member])).toEqual({ type: 'join', via: ['there:1'] });
});

test('a second node of the same name is refused, with the address of the first', () => {
  const admission = decideAdmission(nodeIdentity('n1'), THREE, [answer(nodeIdentity('n1'), '10.0.0.1:7201')]);
  expect(admission).toMatchObject({ type: 'refused', refusal: { code: 'NODE_ID_IN_USE' } });
  if (admission.type === 'refused') expect(admission.refusal.message).toContain('10.0.0.1:7201');
});

test('its own reply via another address is not a second node', () => {
  const self = nodeIdentity('n1');
  expect(decideAdmission(self, THREE, [answer({ ...self })])).toMatchObject({ type: 'wait', up: 1 });
});

test('a peer that must be rejected ends the search', () => {
  const ours = nodeIdentity('n1', { clusterId: CLUSTER });
  const admission = decideAdmission(ours, THREE, [answer(nodeIdentity('n2', { clusterId: OTHER_CLUSTER }))]);
  expect(admission).toMatchObject({ type: 'refused', refusal: { code: 'WRONG_CLUSTER' } });
});

test('an additional worker never founds, and only joins', () => {
  const worker = { ...nodeIdentity('n3'), machine: 'n1', workers: 2 };
  const members = [answer({ ...nodeIdentity('n1'), clusterId: CLUSTER })];
  expect(decideAdmission(worker, THREE, [answer(nodeIdentity('n1'))]).type).toBe('wait');
  expect(decideAdmission(worker, THREE, members).type).toBe('join');
});
