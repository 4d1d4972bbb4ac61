/** Atomically executes a list of commands, of which some depend on what they read, on the node that owns their keys. */
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import type { Script } from '../../store/requests.js';
import { askWithRetries, NO_RETRIES, type Retries } from './program-retries.js';
import type { RedisClient } from '../server/redis-client.js';
import { type CommandList, type CommandReplies, decodeReplies, encodeCommands } from '../scripts/program.js';
import { routingKeys } from './unstorable-keys.js';

interface Commands extends Omit<CommandList, 'protocol'> {
  readonly readsOnly: boolean;
}

/**
 * @param ask Sends the request, once the commands have passed the connection's ordering.
 * @param keys All keys that the commands name or that are watched: at least one.
 */
export async function executeAtomically(
  { protocol }: Pick<RedisClient, 'protocol'>,
  ask: Ask,
  keys: readonly Uint8Array[],
  { watched, yields, commands, readsOnly }: Commands,
  retries?: Retries,
): Promise<CommandReplies> {
  const program = encodeCommands({ watched, yields, commands, protocol });
  return (await askCommands(ask, routingKeys(keys), { program, readsOnly }, retries)).replies;
}

/**
 * Works like `executeAtomically`, for commands that are already encoded. Also returns the delivery limit that cut one
 * of them short, or Infinity.
 */
export async function askCommands(
  ask: Ask,
  keys: readonly Uint8Array[],
  script: Script,
  retries: Retries = NO_RETRIES,
): Promise<{ readonly replies: CommandReplies; readonly limit: number }> {
  const most = LIMITS.maxTransactionRequests;
  const named = keys.length <= most ? keys : [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
  if (named.length > most) return { replies: 'tooLarge', limit: Infinity };
  try {
    const { encodedReply, limit } = await askWithRetries(ask, named, script, retries);
    return { replies: decodeReplies(encodedReply), limit };
  } catch (error) {
    // All that they write is together in one entry of a log.
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE')
      return { replies: 'tooLarge', limit: Infinity };
    throw error;
  }
}
