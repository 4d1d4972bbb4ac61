/** Sends a command on the whole keyspace as a staged batch, which locks its database (docs/internals/whole-keyspace.md). */
import { fromLatin1 } from '../../base/bytes.js';
import type { Ask } from '../../service/ask.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import { CommandError } from '../definition/command.js';
import { extractReply } from '../requests/command-reply.js';
import type { Reply } from '../resp/replies.js';
import { IN_DATABASE, NEEDS_UPGRADE } from '../spec/database-view.js';
import { homeKeyOf } from '../spec/unstorable-keys.js';
import { executeAtomically } from './atomic-program.js';

export async function hasDatabaseLocks({ node: { service } }: RedisClient): Promise<boolean> {
  await service.untilCaughtUp();
  return service.features.databaseLocks;
}

/** Returns the entry of such a command in a list. */
export function inDatabaseWords(database: number, { command, args }: QueuedCommand): readonly Uint8Array[] {
  return [...[IN_DATABASE, String(database), command.name].map(fromLatin1), ...args];
}

/** @param ask Bypasses the connection's ordering, which the caller has already passed. */
export async function runOnKeyspace(
  client: RedisClient,
  ask: Ask,
  database: number,
  queued: QueuedCommand,
): Promise<Reply> {
  if (!(await hasDatabaseLocks(client))) throw new CommandError(`ERR ${NEEDS_UPGRADE}; nothing was changed`);
  const key = homeKeyOf(database, client.authContext.user?.prefixes ?? []);
  const readsOnly = !queued.command.flags.includes('write');
  const commands = [inDatabaseWords(database, queued)];
  const list = { watched: [], commands, protocol: client.protocol, readsOnly, tier: 'staged' } as const;
  return extractReply(await executeAtomically(client, ask, [key], list));
}
