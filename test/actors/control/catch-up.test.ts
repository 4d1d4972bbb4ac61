import { beforeEach, expect, test } from 'vitest';
import { CatchUp } from '../../../src/actors/control/catch-up.js';
import type { VersionUpgradeState } from '../../../src/core/cluster/cluster-version.js';
import { NO_USERS, type Users } from '../../../src/core/cluster/users/users.js';
import { user } from '../../core/cluster/some-users.js';

const INCARNATION = 77;
const ANN: Users = [user('ann')];

let requests: Uint8Array[];
let emitted: Users[];
let users: { current: Users };
let outlook: VersionUpgradeState;
let keyEvents: CatchUp;

const newEvents = (incarnation = INCARNATION): CatchUp => {
  const raft = { readIndex: (context: Uint8Array) => void requests.push(context) };
  return new CatchUp(
    { raft, users, versionUpgradeState: () => outlook, incarnation, emit: (list) => emitted.push(list) },
    3,
  );
};

beforeEach(() => {
  [requests, emitted, users] = [[], [], { current: NO_USERS }];
  outlook = 'settled';
  keyEvents = newEvents();
});

test('users are emitted once this node has applied what was committed before it began', () => {
  keyEvents.onLeader();
  keyEvents.onReadState({ context: requests[0] ?? new Uint8Array(), index: 5 });
  keyEvents.onApplied(4);
  expect(emitted).toEqual([]);
  users.current = ANN;
  keyEvents.onApplied(5);
  keyEvents.onApplied(6);
  expect(emitted).toEqual([ANN]);
  users.current = NO_USERS;
  keyEvents.onApplied(7);
  expect(emitted).toEqual([ANN, NO_USERS]);
});

test('an empty list of users is emitted too, immediately if the node has caught up', () => {
  keyEvents.onLeader();
  keyEvents.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  expect(emitted).toEqual([NO_USERS]);
});

test('the request is repeated until it is answered, and a reply to another incarnation is ignored', () => {
  for (let tick = 0; tick < 10; tick++) keyEvents.onTick();
  expect(requests).toHaveLength(2);
  const context = requests[0] ?? new Uint8Array();
  expect(newEvents(INCARNATION + 1).onReadState({ context, index: 3 })).toBe(false);
  expect(emitted).toEqual([]);
  expect(keyEvents.onReadState({ context, index: 3 })).toBe(true);
  for (let tick = 0; tick < 10; tick++) keyEvents.onTick();
  keyEvents.onLeader();
  expect(requests).toHaveLength(2);
});

test('a node of a new cluster has caught up only after the version upgrade', () => {
  outlook = 'rising';
  keyEvents.onLeader();
  keyEvents.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  for (let tick = 0; tick < 100; tick++) keyEvents.onTick();
  expect(emitted).toEqual([]);
  outlook = 'settled';
  keyEvents.onApplied(4);
  expect(emitted).toEqual([NO_USERS]);
});

test.each(['rising', 'unclear'] as const)('a version that stays %s is not awaited forever', (given) => {
  outlook = given;
  keyEvents.onLeader();
  keyEvents.onReadState({ context: requests[0] ?? new Uint8Array(), index: 3 });
  for (let tick = 0; tick < 200; tick++) keyEvents.onTick();
  expect(emitted).toEqual([NO_USERS]);
});
