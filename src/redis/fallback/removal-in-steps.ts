/**
 * Implements removals of ranges that are too large for one event-loop iteration. They reach the same result in several steps, so
 * they are not atomic.
 */
import { toLatin1 } from '../../base/bytes.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import { databaseOf } from '../../protocol/databases.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { arg, type Command, type CommandGroup, type CommandRow, toCommand } from '../definition/command.js';
import { encodeProgram } from '../program/program.js';
import { splitMessages } from '../program/published.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';
import { sendWithRetries } from './program-retries.js';

/** The number of elements per step. Each may be on a page of its own. */
export const ITEMS_PER_STEP = 250;

export interface Removal {
  /**
   * A Lua script that removes some of the elements that the command would remove at that moment, and returns their
   * number. `ARGV` holds the arguments other than the key.
   */
  readonly step: string;
  /** Returns whether the arguments keep their meaning after each step. If omitted, they always do. */
  readonly isRepeatable?: (args: readonly Buffer[]) => boolean;
  /** Builds the reply, if it is not the total number of elements removed. */
  readonly reply?: (args: readonly Buffer[], removed: number) => Reply;
}

export function removalCommand(group: CommandGroup, row: CommandRow, { step, isRepeatable, reply }: Removal): Command {
  const text = Buffer.from(step);
  const command: Command = toCommand(group, {
    ...row,
    inSteps: {
      appliesTo: (args) => isRepeatable?.(args) !== false,
      run: (client, ask, args) => removeInSteps(client, ask, arg(extractKeys(command, args), 0), args, text, reply),
    },
  });
  return command;
}

async function removeInSteps(
  { protocol }: RedisClient,
  ask: Ask,
  key: Buffer,
  args: readonly Buffer[],
  text: Buffer,
  reply: Removal['reply'],
): Promise<Reply> {
  const scope = { database: databaseOf(key), isCluster: false, declared: 1, prefixes: [] };
  const script = {
    program: encodeProgram({ text, args: args.toSpliced(args.indexOf(key), 1), protocol, scope }),
    readsOnly: false,
  };
  for (let removed = 0; ;) {
    // A node that is alone answers without returning to the event loop.
    await yieldIfDue();
    const { encodedReply } = await sendWithRetries(ask, [key], script, { maySlice: true, mayLimit: false });
    const bytes = splitMessages(encodedReply).reply;
    const count = /^:(\d+)\r\n$/.exec(toLatin1(bytes))?.[1];
    // Another client has replaced the key with another type.
    if (count === undefined) return { type: 'encoded', bytes };
    removed += Number(count);
    if (Number(count) < ITEMS_PER_STEP) return reply?.(args, removed) ?? removed;
  }
}
