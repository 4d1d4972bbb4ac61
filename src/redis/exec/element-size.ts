/** Refuses a command that would add too large an element to a collection, before it does any work. */
import { LIMITS } from '../../base/limits.js';
import { LARGE_ELEMENTS_NOT_YET } from '../../compat/version-gate.js';
import { type Command, CommandError, type CommandGroup } from './command.js';

const COLLECTION_GROUPS: readonly CommandGroup[] = ['hash', 'set', 'list', 'zset', 'geo', 'stream'];

/**
 * @param allowsLarge Whether the cluster has the feature `largeElements`.
 * @throws CommandError
 */
export function checkElementSizes(
  { name, group, flags }: Command,
  args: readonly Buffer[],
  allowsLarge: boolean,
): void {
  const most = allowsLarge ? LIMITS.maxElementBytes : LIMITS.maxTransactionBytes;
  let bytes = 0;
  for (const { length } of args) {
    bytes += length;
    if (length <= most || !COLLECTION_GROUPS.includes(group) || !flags.includes('denyoom')) continue;
    const reason = allowsLarge ? `at most ${most} are allowed` : `and ${LARGE_ELEMENTS_NOT_YET}`;
    throw new CommandError(`ERR an element has ${length} bytes, ${reason}; nothing was changed`);
  }
  if (bytes <= LIMITS.maxFieldBytes || name !== 'xadd') return;
  throw new CommandError(
    `ERR the entry has ${bytes} bytes, at most ${LIMITS.maxFieldBytes} are allowed; nothing was changed`,
  );
}
