/** Sends an operator's requests to the current leader. */
import { DcacheError, asDcacheError, isInternalError } from '../../src/base/errors.js';
import type { ControlActor } from '../../src/actors/control/control-actor.js';
import type { RegistryEntry } from '../../src/core/cluster/membership/registry.js';
import { policyNamed } from '../../src/core/store/reclaim/eviction-policy.js';
import type { World } from './world.js';

export type Step = (control: ControlActor) => Promise<void>;

/** Rejects with the leader's error, or because there is no leader. */
export function atLeader(world: World, step: Step): Promise<void> {
  return new Promise((resolve, reject) => {
    const proc = world.leader()?.proc;
    if (proc === undefined) {
      reject(new DcacheError('NO_LEADER', 'nobody leads'));
      return;
    }
    const removeExitListener = proc.controlThread.onExit(() => reject(new DcacheError('OUTCOME_UNKNOWN', 'it ended')));
    proc.controlThread.post(() => {
      try {
        step(proc.control).then(resolve, reject).finally(removeExitListener);
      } catch (error) {
        reject(asDcacheError(error));
      }
    });
  });
}

/**
 * Records an error that an administrator must never get as a failure of the program.
 * @returns Whether it was such an error.
 */
export function reportDefect(world: World, error: unknown): boolean {
  const isExpected = !isInternalError(error);
  if (!isExpected) world.onDefect('administrator', error);
  return !isExpected;
}

/** Changes live settings without validating them. Returns whether the change is known to be in force. */
export async function changeSettings(world: World, settings: readonly RegistryEntry[]): Promise<boolean> {
  const values = new Map(settings);
  const policy = policyNamed(values.get('config:maxmemory-policy') ?? '');
  if (policy !== undefined) world.policies.add(policy);
  if (values.has('config:maxmemory')) values.set('config:maxmemory-was-set', 'yes');
  const revision = world.leader()?.proc?.view?.registry?.revision ?? 0;
  const change = { revision, changeId: `${world.time.events} ${settings.join()}`, entries: [...values] };
  let isApplied = false;
  try {
    await atLeader(world, async (control) => void (isApplied = await control.changeRegistry(change)));
  } catch (error) {
    reportDefect(world, error);
  }
  return isApplied;
}

export function pause(world: World, ms: number): Promise<void> {
  return new Promise((resolve) => void world.time.after(ms, resolve));
}
