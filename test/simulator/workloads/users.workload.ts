/** Changes the users occasionally. user-checker.ts compares them on all nodes. */
import type { ControlActor } from '../../../src/actors/control/control-actor.js';
import type { Prng } from '../../../src/base/prng.js';
import { ROLES, type UserChange } from '../../../src/core/cluster/users/users.js';
import { atLeader, reportDefect } from '../administrator.js';
import type { Workload } from './workload.js';

const NAMES = ['ann', 'bob', 'default'];
const LONGEST_PAUSE_MS = 800;

export const USERS: Workload = {
  name: 'users',
  cannotBear: [],
  causes: ['changes of the default user'],
  covers: [],
  start(run) {
    const { world } = run;
    run.loop(async () => {
      try {
        await atLeader(world, drawChange(run.prng));
        world.reach.count('users changed');
      } catch (error) {
        // The change was refused, such as the removal of the last admin, or there is no leader.
        reportDefect(world, error);
      }
    }, LONGEST_PAUSE_MS);
    return undefined;
  },
};

function drawChange(prng: Prng): (control: ControlActor) => Promise<void> {
  const name = prng.pick(NAMES);
  if (prng.chance(1, 4)) return (control) => control.removeUser(name);
  const hash = { salt: Uint8Array.of(prng.below(256)), cost: 14, hash: Uint8Array.of(prng.below(256)) };
  const type = prng.pick(['replace', 'add', 'none'] as const);
  const change: UserChange = {
    name,
    role: prng.pick(ROLES),
    ...(prng.chance(1, 2) && { password: type === 'none' ? { type } : { type, hash } }),
    ...(prng.chance(1, 3) && { prefixes: [Uint8Array.of(1 + prng.below(9))] }),
  };
  return (control) => control.changeUser(change);
}
