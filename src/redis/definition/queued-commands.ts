/** Classifies the commands that MULTI has queued. */
import type { QueuedCommand } from '../client/redis-client.js';

/** Returns whether the command makes no request to the store. */
export const isConnectionCommand = ({ command: { group, name } }: QueuedCommand): boolean =>
  group === 'connection' || group === 'pubsub' || ['unwatch', 'wait', 'waitaof'].includes(name);

export const isEval = ({ command }: QueuedCommand): boolean =>
  command.group === 'scripting' && /^(?:eval|fcall)/.test(command.name);

export const writes = ({ command }: QueuedCommand): boolean => command.flags.includes('write');

/** Returns whether the command belongs to the atomic unit of its transaction. */
export const usesKeys = (queued: QueuedCommand): boolean =>
  queued.command.handler !== undefined || queued.command.onKeyspace !== undefined || isEval(queued);

/** Returns whether the command may run although its transaction is then aborted. */
export const isSideEffectFree = (queued: QueuedCommand): boolean =>
  !usesKeys(queued) && (queued.command.flags.includes('readonly') || queued.command.name === 'script');

export function isBlockingPop({ command: { flags, group } }: QueuedCommand): boolean {
  return flags.includes('blocking') && (group === 'list' || group === 'zset');
}
