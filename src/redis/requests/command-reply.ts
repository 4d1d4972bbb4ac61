/** Extracts the reply from the result of a list that has one command. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { CommandError } from '../definition/command.js';
import type { CommandReplies } from '../program/program.js';
import type { Reply } from '../resp/replies.js';

/** The reply when nothing was popped because other clients have waited longer for the available elements. */
export const YIELDED: Reply = { type: 'null-array' };

/**
 * Returns the reply of a single-command list that watches no keys.
 * @throws CommandError if the command was too large.
 */
export function extractReply(replies: CommandReplies): Extract<Reply, { readonly type: 'encoded' }> {
  if (replies === 'tooLarge') {
    const max = LIMITS.maxTransactionBytes;
    throw new CommandError(
      `ERR the command would read or write more than ${max} bytes atomically; nothing was changed`,
    );
  }
  if (replies === 'changed') throw new DcacheError('INTERNAL', 'a transaction without watched keys cannot conflict');
  return { type: 'encoded', bytes: 'refused' in replies ? replies.refused : (replies[0] ?? Buffer.alloc(0)) };
}
