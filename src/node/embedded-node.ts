/** Starts a node for an application. The server is loaded on first use, so that importing the client stays cheap. */
import type { NodeOptions } from './config/node-options.js';
import type { NodeListener } from './node-listener.js';
import type { StartedNode } from './start-node.js';

const DEFAULT_LISTENER: NodeListener = {
  onView: () => undefined,
  onObstacle: () => undefined,
  onFailure: (error) => process.emitWarning(error),
};

/**
 * Starts a node in this process, and resolves once it listens. Rejects with a DcacheError if it cannot start,
 * as with an unknown option or under fake timers.
 * @param listener Without one, a later failure of the node becomes a process warning.
 * @param program The name of the program in the commands that the node suggests to operators.
 */
export async function startNode(
  options: NodeOptions,
  listener: NodeListener = DEFAULT_LISTENER,
  program = 'dcache',
): Promise<StartedNode> {
  return (await import('./start-embedded.js')).startNode(options, listener, program, (task) => process.nextTick(task));
}
