/** Refuses a command that would add too large an element to a collection, before it does any work. */
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { type Command, CommandError } from './command.js';
import { COMMAND_GROUPS } from './command-groups.js';

/** @throws CommandError */
export function checkElementSizes({ name, group, flags }: Command, args: readonly Buffer[]): void {
  if (COMMAND_GROUPS[group].storage !== 'fields' || !flags.includes('denyoom')) return;
  const max = LIMITS.maxElementBytes;
  let bytes = 0;
  for (const { length } of args) {
    bytes += length;
    if (length <= max) continue;
    throw new CommandError(`ERR an element has ${length} bytes, at most ${max} are allowed; nothing was changed`);
  }
  if (bytes <= LIMITS.maxFieldBytes || name !== 'xadd') return;
  throw new CommandError(
    `ERR the entry has ${bytes} bytes, at most ${LIMITS.maxFieldBytes} are allowed; nothing was changed`,
  );
}

/** Works like `checkElementSizes`, for any number of arguments. */
export function* checkElementSizesPaced(command: Command, args: readonly Buffer[]): Paced<void> {
  if (COMMAND_GROUPS[command.group].storage !== 'fields') return;
  // The arguments of XADD form one element.
  if (args.length <= ITEMS_PER_SLICE || command.name === 'xadd') return checkElementSizes(command, args);
  for (let at = 0; at < args.length; at += ITEMS_PER_SLICE) {
    checkElementSizes(command, args.slice(at, at + ITEMS_PER_SLICE));
    yield;
  }
}
