import { beforeEach, expect, test } from 'vitest';
import { LeaseRenewals } from '../../../../src/actors/control/ecc/ecc-control.js';
import type { Incarnation } from '../../../../src/base/ids.js';
import type { HeartbeatReply } from '../../../../src/core/cluster/leases/heartbeat.js';

const RENEWAL: HeartbeatReply = {
  incarnation: 7 as Incarnation,
  sequence: 1,
  term: 3,
  leaseMs: 500,
  exceptGroups: [],
  mapIndex: 12,
  letGo: [],
  handOver: [],
  leaveRefused: false,
  unreachable: [],
  awaitingRoom: [],
  troubles: [],
};

let nowMs: number;
let sent: { readonly to: number; readonly sequence: number }[];
let renewals: LeaseRenewals;
const heartbeatMs = 100;

function renewalsWith(raftHeartbeatMs: number): LeaseRenewals {
  const send = (to: number, { sequence }: HeartbeatReply): void => void sent.push({ to, sequence });
  return new LeaseRenewals({ heartbeatMs, raftHeartbeatMs, nowMs: () => nowMs, send });
}

beforeEach(() => {
  [nowMs, sent] = [0, []];
  renewals = renewalsWith(100);
  renewals.answer(2, RENEWAL);
});

test("the first reply is sent immediately, and of later ones only the newest, with Raft's messages", () => {
  expect(sent).toEqual([{ to: 2, sequence: 1 }]);
  nowMs = 100;
  renewals.answer(2, { ...RENEWAL, sequence: 2 });
  renewals.answer(2, { ...RENEWAL, sequence: 3 });
  expect(sent).toHaveLength(1);
  renewals.onRaftSends();
  renewals.onRaftSends();
  expect(sent.slice(1)).toEqual([{ to: 2, sequence: 3 }]);
});

test.each<[string, Partial<HeartbeatReply>]>([
  ['a newer map', { mapIndex: 13 }],
  ['a group to release', { letGo: [{ group: 1, epoch: 4 }] }],
  ['a group that the lease is not for', { exceptGroups: [2] }],
  ['another incarnation of the node', { incarnation: 8 as Incarnation }],
  ['no lease', { leaseMs: 0 }],
])('a reply with %s is sent immediately, and replaces a deferred one', (_, keyEvents) => {
  nowMs = 100;
  renewals.answer(2, { ...RENEWAL, sequence: 2 });
  renewals.answer(2, { ...RENEWAL, ...keyEvents, sequence: 3 });
  renewals.onRaftSends();
  expect(sent.slice(1)).toEqual([{ to: 2, sequence: 3 }]);
});

test('no reply is deferred without a lease or after a silence, because the node may be stalled', () => {
  renewals.answer(3, { ...RENEWAL, leaseMs: 0 });
  renewals.answer(3, { ...RENEWAL, leaseMs: 0, sequence: 2 });
  expect(sent.slice(1).map(({ sequence }) => sequence)).toEqual([1, 2]);
  nowMs = 201;
  renewals.answer(2, { ...RENEWAL, sequence: 9 });
  expect(sent.at(-1)).toEqual({ to: 2, sequence: 9 });
});

test("no reply is deferred if Raft's heartbeats are rarer than those of nodes", () => {
  renewals = renewalsWith(150);
  renewals.answer(2, RENEWAL);
  renewals.answer(2, { ...RENEWAL, sequence: 2 });
  expect(sent.slice(1)).toHaveLength(2);
});
