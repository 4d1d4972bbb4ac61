/**
 * Runs the reads of a client with CLIENT NO-TOUCH, which must not protect keys from eviction. Such a read is sent as a
 * list of commands that begins with `NO_TOUCH`, so that no other request carries a flag for it.
 */
import { fromLatin1 } from '../../base/bytes.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, NO_KEYS, toCommand } from '../definition/command.js';
import { extractReply } from '../requests/command-reply.js';
import type { Reply } from '../resp/replies.js';
import { executeAtomically } from './atomic-program.js';
import { isPlainRead } from './plan-route.js';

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

/** Returns whether a transaction of these commands has to begin with `NO_TOUCH`. */
export function isNoTouchTransaction(
  { isNoTouch }: RedisClient,
  steps: readonly { readonly queued: { readonly command: Command } }[],
): boolean {
  return isNoTouch && steps.every(({ queued }) => isPlainRead(queued.command));
}

export function readNoTouch(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  keys: readonly Uint8Array[],
): Promise<Reply> {
  const { protocol } = client;
  const commands = [[fromLatin1(NO_TOUCH.name)], [fromLatin1(command.name), ...args]];
  const read = async (ask: Ask): Promise<Reply> => {
    const replies = await executeAtomically(client, ask, keys, { watched: [], commands, protocol, readsOnly: true });
    return extractReply(replies === 'changed' || 'refused' in replies ? replies : replies.slice(1));
  };
  return keys.length === 1 ? client.requests.change(keys[0]!, 'read', read) : client.requests.runAsBarrier(read);
}
