/**
 * Holds back the commands that arrive before the node has caught up with its cluster (I65). Every command waits unless
 * it is listed here, so a new one is safe by default.
 */
import type { RedisClient } from '../client/redis-client.js';
import type { Command } from '../definition/command.js';
import { authorize } from './find-command.js';

const names = (text: string): ReadonlySet<string> => new Set(text.split(' '));

/** These describe only the connection or the node, or wait by themselves where they need more. */
const RUN_EARLY = names(
  'ping echo hello auth quit reset info command client cluster role time readonly readwrite asking multi discard ' +
    'unwatch slowlog latency monitor subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe',
);

/**
 * If one of these cannot wait any longer, the connection is closed instead. A client whose SELECT is refused would
 * continue in the wrong database.
 */
const NEVER_REFUSED = names(
  'eval evalsha eval_ro evalsha_ro fcall fcall_ro function script select watch exec flushall flushdb move copy',
);

/** The commands that follow a failed wait within this time fail with it, or a pipeline would wait once for each. */
const FAILURE_CACHE_MS = 100;
const failures = new WeakMap<RedisClient, { readonly error: unknown; atMs: number }>();

export function mustAwaitCatchUp({ node }: RedisClient, { name }: Command): boolean {
  return !node.service.isCaughtUp && node.serverMode !== 'sentinel' && !RUN_EARLY.has(name);
}

/** Resolves when the command may run. Rejects if the node stays behind, or the user turns out to lack the role. */
export async function awaitCatchUp(client: RedisClient, command: Command): Promise<void> {
  const failure = failures.get(client);
  const failedRecently = failure !== undefined && performance.now() - failure.atMs < FAILURE_CACHE_MS;
  try {
    if (failedRecently) throw failure.error;
    await client.node.service.untilCaughtUp();
  } catch (error) {
    if (!failedRecently) failures.set(client, { error, atMs: performance.now() });
    if (NEVER_REFUSED.has(command.name)) client.connection.disconnect();
    if (client.transaction !== undefined) client.transaction.isBroken = true;
    throw error;
  }
  authorize(client, command);
}
