/** Changes the users occasionally while faults are injected, in every other run. */
import type { ControlActor } from '../../src/actors/control/control-actor.js';
import { ROLES, type UserChange } from '../../src/core/cluster/users/users.js';
import { atLeader, pause, reportDefect } from './administrator.js';
import type { World } from './world.js';

const NAMES = ['ann', 'bob', 'default'];
const LONGEST_PAUSE_MS = 800;

export class UserChanges {
  private readonly world: World;
  private stopped = false;

  constructor(world: World) {
    this.world = world;
  }

  start(): void {
    if (this.world.userPrng.chance(1, 2)) void this.work();
  }

  /** A change in flight may still take effect. */
  stop(): void {
    this.stopped = true;
  }

  /** Never rejects. */
  private async work(): Promise<void> {
    const { world } = this;
    for (;;) {
      await pause(world, world.userPrng.between(1, LONGEST_PAUSE_MS));
      if (this.stopped) return;
      try {
        await atLeader(world, this.draw());
        world.reach.count('users changed');
      } catch (error) {
        // The change was refused, such as the removal of the last admin, or there is no leader.
        if (reportDefect(world, error)) return;
      }
    }
  }

  private draw(): (control: ControlActor) => Promise<void> {
    const prng = this.world.userPrng;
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
}
