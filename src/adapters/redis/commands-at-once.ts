/** Commands of which some decide by what they read, carried out all at once where their keys are: on the node that leads them. */
import { DcacheError } from '../../base/errors.js';
import type { Ask } from '../../service/ask.js';
import type { KeyRequest } from '../../store/requests.js';
import type { RedisClient } from './redis-client.js';
import { type CommandList, type CommandReplies, decodeReplies, encodeCommands } from './scripts/program.js';

interface Commands extends Omit<CommandList, 'protocol'> {
  readonly readsOnly: boolean;
}

/**
 * @param ask when their turn has come
 * @param keys all that the commands name and that are watched: one at least, and together
 */
export async function carryOutAtOnce(
  { protocol }: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  { watched, yields, commands, readsOnly }: Commands,
): Promise<CommandReplies> {
  const [key] = keys;
  if (key === undefined) throw new DcacheError('INTERNAL', 'commands without keys go nowhere');
  const gets: readonly KeyRequest[] = keys.map((each) => ({ type: 'get', key: each, hash: { type: 'any' } }));
  const script = { program: encodeCommands({ watched, yields, commands, protocol }), readsOnly };
  try {
    const answer = await ask({ type: 'transaction', key, unchanged: [], requests: gets, script });
    if (answer.type === 'transaction' && answer.told !== undefined) return decodeReplies(answer.told);
  } catch (error) {
    // All that they write is together in one entry of a log.
    if (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE') return 'tooLarge';
    throw error;
  }
  throw new DcacheError('INTERNAL', 'commands were answered without replies');
}
