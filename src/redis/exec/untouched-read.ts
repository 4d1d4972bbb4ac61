/**
 * Runs the reads of a client with CLIENT NO-TOUCH, which must not protect keys from eviction. Such a read is sent as a
 * list of commands that begins with `NO_TOUCH`, so that no other request carries a flag for it.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { isStorableKey } from '../../core/store/request-checks.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, NO_KEYS, toCommand } from '../definition/command.js';
import { extractReply } from '../requests/command-reply.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { executeAtomically } from './atomic-program.js';
import { CommandCall } from './command-call.js';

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

const isPlainRead = ({ name, flags, handler, buildsKeys }: Command): boolean =>
  flags.includes('readonly') &&
  !flags.includes('blocking') &&
  handler !== undefined &&
  buildsKeys === undefined &&
  name !== 'touch';

/** Returns whether a transaction of these commands has to begin with `NO_TOUCH`. */
export function isNoTouchTransaction(
  { isNoTouch, node }: RedisClient,
  steps: readonly { readonly queued: { readonly command: Command } }[],
): boolean {
  return isNoTouch && node.service.features.stagedBatches && steps.every(({ queued }) => isPlainRead(queued.command));
}

/** Returns undefined unless the command is a plain read. Before cluster version 10, a large read counts as a use. */
export function tryReadNoTouch(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
): Promise<Reply> | undefined {
  const { service, owners } = client.node;
  if (!isPlainRead(command) || !service.features.valkey9Commands) return undefined;
  const keys = extractKeys(command, args);
  const [key] = keys;
  if (key === undefined || !keys.every(isStorableKey)) return undefined;
  // The Redis Cluster port splits a command by slot.
  if (keys.length > 1 && (owners !== undefined || !service.features.stagedBatches)) return undefined;
  const { protocol } = client;
  const commands = [[fromLatin1(NO_TOUCH.name)], [fromLatin1(command.name), ...args]];
  const read = async (ask: Ask): Promise<Reply> => {
    const replies = await executeAtomically(client, ask, keys, { watched: [], commands, protocol, readsOnly: true });
    if (typeof replies === 'object') return extractReply('refused' in replies ? replies : replies.slice(1));
    return new CommandCall(client, command, args, keys, undefined, protocol).runUnbatched(ask);
  };
  return keys.length === 1 ? client.requests.change(key, 'read', read) : client.requests.runAsBarrier(read);
}
