/** Commands of which some decide by what they read, carried out all at once where their keys are: on the node that leads them. */
import { toLatin1 } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Ask } from '../service/ask.js';
import type { Script } from '../store/requests.js';
import { askProgram } from './programs-in-turn.js';
import type { RedisClient } from './redis-client.js';
import { type CommandList, type CommandReplies, decodeReplies, encodeCommands } from './scripts/program.js';

interface Commands extends Omit<CommandList, 'protocol'> {
  readonly readsOnly: boolean;
}

/**
 * @param ask when their turn has come
 * @param keys all that the commands name and that are watched: one at least, and together
 */
export function carryOutAtOnce(
  { protocol }: Pick<RedisClient, 'protocol'>,
  ask: Ask,
  keys: readonly Uint8Array[],
  { watched, yields, commands, readsOnly }: Commands,
): Promise<CommandReplies> {
  return askCommands(ask, keys, { program: encodeCommands({ watched, yields, commands, protocol }), readsOnly });
}

/** The same of commands that are encoded already. */
export async function askCommands(ask: Ask, keys: readonly Uint8Array[], script: Script): Promise<CommandReplies> {
  const most = LIMITS.maxTransactionRequests;
  const named = keys.length <= most ? keys : [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
  if (named.length > most) return 'tooLarge';
  try {
    return decodeReplies(await askProgram(ask, named, script));
  } catch (error) {
    // All that they write is together in one entry of a log.
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return 'tooLarge';
    throw error;
  }
}
