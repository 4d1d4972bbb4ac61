/** Commands of which some decide by what they read, carried out all at once where their keys are: on the node that leads them. */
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
 * @param ask when their turn has come
 * @param keys all that the commands name and that are watched: one at least, and together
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

/** The same of commands that are encoded already. Also returns the delivery limit that cut one of them short, or Infinity. */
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
