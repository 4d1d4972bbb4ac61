import { beforeEach, expect, test } from 'vitest';
import { CatchUp } from '../../../src/actors/control/catch-up.js';
import { MIN_CLUSTER_VERSION } from '../../../src/base/features.js';
import type { VersionUpgradeState } from '../../../src/core/cluster/cluster-version.js';
import { NO_USERS, type Users } from '../../../src/core/cluster/users/users.js';
import { user } from '../../core/cluster/some-users.js';

const INCARNATION = 77;
const ANN: Users = [user('ann')];

let requests: Uint8Array[];
let emitted: Users[];
let users: { current: Users };
let outlook: VersionUpgradeState;
let members: { loggedVersion: number };
let hasEarlierLeader: boolean;
let exits: number;
let catchUp: CatchUp;

const newCatchUp = (incarnation = INCARNATION): CatchUp => {
  const raft = { readIndex: (context: Uint8Array) => void requests.push(context) };
  return new CatchUp(
    {
      raft,
      users,
      members,
      hasEarlierLeader: () => hasEarlierLeader,
      onHeldBack: () => void exits++,
      versionUpgradeState: () => outlook,
      incarnation,
      emit: (list) => emitted.push(list),
    },
    3,
  );
};

beforeEach(() => {
  [requests, emitted, users] = [[], [], { current: NO_USERS }];
  [members, hasEarlierLeader, exits] = [{ loggedVersion: MIN_CLUSTER_VERSION }, false, 0];
  outlook = 'settled';
  catchUp = newCatchUp();
});

test('users are emitted once this node has applied what was committed before it began', () => {
  catchUp.onLeader();
  catchUp.onReadState({ context: requests[0] ?? new Uint8Array(), index: 5 });
  catchUp.onApplied(4);
  expect(emitted).toEqual([]);
  users.current = ANN;
  catchUp.onApplied(5);
  catchUp.onApplied(6);
  expect(emitted).toEqual([ANN]);
  users.current = NO_USERS;
  catchUp.onApplied(7);
  expect(emitted).toEqual([ANN, NO_USERS]);
});

test('an empty list of users is emitted too, immediately if the node has caught up', () => {
  catchUp.onLeader();
  catchUp.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  expect(emitted).toEqual([NO_USERS]);
});

test('the request is repeated until it is answered, and a reply to another incarnation is ignored', () => {
  for (let tick = 0; tick < 10; tick++) catchUp.onTick();
  expect(requests).toHaveLength(2);
  const context = requests[0] ?? new Uint8Array();
  expect(newCatchUp(INCARNATION + 1).onReadState({ context, index: 3 })).toBe(false);
  expect(emitted).toEqual([]);
  expect(catchUp.onReadState({ context, index: 3 })).toBe(true);
  for (let tick = 0; tick < 10; tick++) catchUp.onTick();
  catchUp.onLeader();
  expect(requests).toHaveLength(2);
});

test('a node of a new cluster has caught up only after the version upgrade', () => {
  outlook = 'rising';
  catchUp.onLeader();
  catchUp.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  for (let tick = 0; tick < 100; tick++) catchUp.onTick();
  expect(emitted).toEqual([]);
  outlook = 'settled';
  catchUp.onApplied(4);
  expect(emitted).toEqual([NO_USERS]);
});

test.each(['rising', 'unclear'] as const)('a version that stays %s is not awaited forever', (given) => {
  outlook = given;
  catchUp.onLeader();
  catchUp.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  for (let tick = 0; tick < 200; tick++) catchUp.onTick();
  expect(emitted).toEqual([NO_USERS]);
});

test('below the minimum version a node never catches up, and gives up only under a leader of an earlier release', () => {
  members.loggedVersion = MIN_CLUSTER_VERSION - 1;
  catchUp.onLeader();
  catchUp.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  for (let tick = 0; tick < 1_000; tick++) catchUp.onTick();
  expect([emitted, exits]).toEqual([[], 0]);
  hasEarlierLeader = true;
  for (let tick = 0; tick < 1_000; tick++) catchUp.onTick();
  expect([emitted, exits]).toEqual([[], 1]);
  members.loggedVersion = MIN_CLUSTER_VERSION;
  catchUp.onApplied(4);
  expect(emitted).toEqual([NO_USERS]);
});
