/**
 * Replaces a node as an operator would: removes it from the cluster, wipes it, makes the cluster expect it, and starts
 * it. Each step is retried, across leader changes, until the cluster confirms that it has taken effect.
 */
import { DcacheError } from '../../src/base/errors.js';
import { atLeader, pause, reportDefect, type Step } from './administrator.js';
import type { SimNode } from './node.js';
import type { World } from './world.js';

const PAUSE_MS = 200;

/**
 * Resolves when the node has been restarted, or stays because the others have no capacity for its positions. It never
 * rejects.
 * @param whileOut Runs once the node has been removed and wiped.
 */
export async function readmit(world: World, node: SimNode, whileOut?: () => Promise<void>): Promise<void> {
  const { host } = node;
  if (!(await untilApplied(world, (control) => control.removeNode(host), 'NOT_A_MEMBER'))) return;
  world.trace.record(world.time.nowMs, host, 'removed');
  node.crash();
  node.loseDisk();
  await whileOut?.();
  await admit(world, node);
  node.start();
}

/** Makes the cluster expect the node. It never rejects. */
export async function admit(world: World, { host }: SimNode): Promise<void> {
  await untilApplied(world, (control) => control.expectNode(host), 'INVALID_ARGUMENT');
  world.trace.record(world.time.nowMs, host, 'expected');
}

/**
 * @param already The refusal which means that the step had taken effect and its reply was lost.
 * @returns Whether the step is in effect, which is false if it is refused permanently.
 */
async function untilApplied(world: World, step: Step, already: DcacheError['code']): Promise<boolean> {
  for (;;) {
    try {
      await atLeader(world, step);
      return true;
    } catch (error) {
      if (reportDefect(world, error)) return true;
      if (error instanceof DcacheError && error.code === already) return true;
      if (error instanceof DcacheError && error.code === 'STORE_FULL') return false;
    }
    await pause(world, PAUSE_MS);
  }
}
