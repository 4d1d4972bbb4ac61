import { beforeEach, expect, test } from 'vitest';
import { UserTable } from '../../../src/actors/control/cluster-state.js';
import { UserAdmin } from '../../../src/actors/control/user-admin.js';
import type { UserChange } from '../../../src/core/cluster/users/users.js';
import { somePassword } from '../../core/cluster/some-users.js';
import { SingleNodeLeader } from './single-node-leader.js';

let node: SingleNodeLeader;
let users: UserTable;
let userAdmin: UserAdmin;

/** The test decides when committed commands are applied. */
function apply(): void {
  for (const entry of node.committed.splice(0)) users.onEntry(entry);
  userAdmin.onApplied();
}

/** Runs the scheduler until the change has an outcome, and returns it. */
async function settled(change: Promise<void>): Promise<unknown> {
  const outcome = change.catch((error: unknown) => error);
  for (let i = 0; i < 3; i++) {
    await node.scheduler.settle();
    apply();
  }
  return outcome;
}

const admin = (name: string): UserChange => ({
  name,
  role: 'admin',
  password: { type: 'replace', hash: somePassword() },
});
const names = (): string[] => users.current.map(({ name }) => name);

beforeEach(async () => {
  node = new SingleNodeLeader();
  await node.lead();
  users = new UserTable();
  userAdmin = new UserAdmin({ raft: node.raft, users, scheduler: node.scheduler });
});

test('a change is answered once it is applied', async () => {
  let answered = false;
  const change = userAdmin.change(admin('ann')).then(() => (answered = true));
  await node.scheduler.settle();
  expect([answered, names()]).toEqual([false, []]);
  apply();
  await change;
  expect(names()).toEqual(['ann']);
  await settled(userAdmin.remove('ann'));
  expect(names()).toEqual([]);
});

test('concurrent changes are planned in sequence', async () => {
  const outcomes = Promise.all([
    settled(userAdmin.change(admin('ann'))),
    settled(userAdmin.change({ name: 'app', role: 'write' })),
    settled(userAdmin.remove('ann')),
  ]);
  // Without ann, no user could administer app.
  expect(await outcomes).toMatchObject([undefined, undefined, { code: 'INVALID_ARGUMENT' }]);
  expect(names()).toEqual(['ann', 'app']);
});

test('after a loss of leadership a proposed change has an unknown outcome, and a queued one is not applied', async () => {
  const first = userAdmin.change(admin('ann')).catch((error: unknown) => error);
  const second = userAdmin.change(admin('bob')).catch((error: unknown) => error);
  await node.scheduler.settle();
  userAdmin.onLeadershipLost();
  expect(await first).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  expect(await second).toMatchObject({ code: 'NO_LEADER' });
});
