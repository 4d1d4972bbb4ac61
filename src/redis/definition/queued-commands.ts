/** Classifies the commands that MULTI has queued. */
import type { QueuedCommand } from '../client/redis-client.js';

/** Returns whether the command makes no request to the store. */
export const isConnectionCommand = ({ command: { group, name } }: QueuedCommand): boolean =>
  group === 'connection' || group === 'pubsub' || ['unwatch', 'wait', 'waitaof'].includes(name);

export const isEval = ({ command }: QueuedCommand): boolean =>
  command.group === 'scripting' && /^(?:eval|fcall)/.test(command.name);

export const writes = ({ command }: QueuedCommand): boolean => command.flags.includes('write');

export const usesKeys = (queued: QueuedCommand): boolean => queued.command.handler !== undefined || isEval(queued);

const KEYSPACE_READS = new Set(['keys', 'dbsize', 'scan', 'randomkey', 'info', 'cluster']);

/** Returns whether the command may list or count keys that it does not name. */
export const readsAllKeys = ({ command }: QueuedCommand): boolean => KEYSPACE_READS.has(command.name);

/** Returns whether the command is a flush or SWAPDB. */
export const writesAllKeys = (queued: QueuedCommand): boolean => !usesKeys(queued) && writes(queued);

/** Returns whether the command may run although its transaction is then aborted. */
export const isSideEffectFree = (queued: QueuedCommand): boolean =>
  !usesKeys(queued) && (queued.command.flags.includes('readonly') || queued.command.name === 'script');

export function isBlockingPop({ command: { flags, group } }: QueuedCommand): boolean {
  return flags.includes('blocking') && (group === 'list' || group === 'zset');
}
