import { beforeEach, expect, test } from 'vitest';
import { MemberTable } from '../../../../src/actors/control/membership/member-table.js';
import { PeerDirectory } from '../../../../src/actors/control/membership/peer-gate.js';
import { encodeMemberCommand } from '../../../../src/core/cluster/membership/member-codec.js';
import type { MemberCommand } from '../../../../src/core/cluster/membership/members.js';
import { CLUSTER, member, OTHER_CLUSTER, nodeIdentity, THREE } from '../../../core/cluster/some-members.js';

let members: MemberTable;
let peers: PeerDirectory;

const apply = (command: MemberCommand): void => {
  members.onEntry({ type: 'normal', index: 1, term: 1, data: encodeMemberCommand(command) });
};
const addresses = (): string[] => peers.peersOf(1).map(({ controlAddress }) => controlAddress);

beforeEach(() => {
  members = new MemberTable();
  peers = new PeerDirectory(THREE, members);
});

test('the founders are the peers until members are known', () => {
  expect(addresses()).toEqual(['127.0.0.1:7202', '127.0.0.1:7203']);
});

test("a member's announced address overrides the log until the log has it too", () => {
  apply({ type: 'found', clusterId: CLUSTER, founders: [member(1), member(2), member(3)] });
  const moved = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER, controlAddress: '10.0.0.2:7202' });
  expect(peers.onPeerIdentity(moved)).toBe(true);
  expect(peers.onPeerIdentity(moved)).toBe(false);
  expect(addresses()).toEqual(['10.0.0.2:7202', '127.0.0.1:7203']);
  apply({ type: 'update', member: { ...member(2), controlAddress: '10.0.0.2:7202' } });
  expect(addresses()).toEqual(['10.0.0.2:7202', '127.0.0.1:7203']);
  expect(peers.onPeerIdentity({ ...moved, controlAddress: '127.0.0.1:7202' })).toBe(true);
  expect(addresses()).toEqual(['127.0.0.1:7202', '127.0.0.1:7203']);
});

test('a node with another id does not replace a member', () => {
  apply({ type: 'found', clusterId: CLUSTER, founders: [member(1), member(2), member(3)] });
  expect(peers.onPeerIdentity(nodeIdentity('n9', { raftId: 2, clusterId: OTHER_CLUSTER, controlAddress: 'h:1' }))).toBe(
    false,
  );
});

test('addresses that differ from the log trigger a check', () => {
  expect(peers.hasOtherAddresses).toBe(false);
  const moved = [1, 2, 3].map((raftId) => ({ ...member(raftId), controlAddress: `10.0.0.${raftId}:7201` }));
  apply({ type: 'found', clusterId: CLUSTER, founders: moved });
  expect(peers.hasOtherAddresses).toBe(true);
});
