/**
 * Starts a node inside an application. The timers are checked before the server is loaded, because some of its modules
 * keep the timers that they find, and a later attempt with real ones must work.
 */
import { type NextTick, requireRunningTimers } from '../platform/system/running-timers.js';
import { readOptions } from './config/option-fields.js';
import type { NodeListener } from './node-listener.js';
import type { StartedNode } from './start-node.js';

export async function startNode(
  given: unknown,
  listener: NodeListener,
  program: string,
  nextTick: NextTick,
): Promise<StartedNode> {
  const options = readOptions(given);
  await requireRunningTimers(nextTick);
  return (await import('./start-node.js')).startNode(options, listener, program);
}
