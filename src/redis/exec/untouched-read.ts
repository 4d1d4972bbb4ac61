/**
 * Runs the reads of a client with CLIENT NO-TOUCH, which must not protect keys from eviction. Such a read is sent as a
 * list of commands that begins with `NO_TOUCH`, so that no other request carries a flag for it.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { isStorableKey } from '../../store/request-checks.js';
import type { Reply } from '../resp/replies.js';
import type { RedisClient } from '../server/redis-client.js';
import { executeAtomically } from './atomic-program.js';
import { type Command, NO_KEYS, toCommand } from './command.js';
import { CommandCall } from './command-call.js';
import { replyIn } from './command-reply.js';
import { keysAmong } from './key-arguments.js';

/** Only nodes send this command. */
export const NO_TOUCH: Command = toCommand('connection', {
  name: 'client|no-touch',
  arity: 1,
  flags: ['fast'],
  keys: NO_KEYS,
  since: '7.2.0',
  usage: '',
  summary: 'Keeps the following reads from counting as uses',
});

/** Returns undefined unless the command is a plain read of one key. Before cluster version 10, a large read counts as a use. */
export function tryReadUntouched(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
): Promise<Reply> | undefined {
  const { name, flags, handler, buildsKeys } = command;
  const isPlainRead =
    flags.includes('readonly') && !flags.includes('blocking') && handler !== undefined && buildsKeys === undefined;
  if (!isPlainRead || name === 'touch' || !client.node.service.features.valkey9Commands) return undefined;
  const keys = keysAmong(command, args);
  const [key] = keys;
  if (key === undefined || keys.length > 1 || !isStorableKey(key)) return undefined;
  const { protocol } = client;
  const commands = [[fromLatin1(NO_TOUCH.name)], [fromLatin1(name), ...args]];
  return client.requests.change(key, 'read', async (ask) => {
    const replies = await executeAtomically(client, ask, keys, { watched: [], commands, protocol, readsOnly: true });
    if (typeof replies === 'object') return replyIn('refused' in replies ? replies : replies.slice(1));
    return new CommandCall(client, command, args, keys, undefined, protocol).byItself(ask);
  });
}
