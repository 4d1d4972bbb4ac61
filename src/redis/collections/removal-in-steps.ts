/**
 * Implements removals that are too large for one event-loop iteration. They reach the same result in several steps, so
 * they are not atomic.
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Ask } from '../../service/ask.js';
import { databaseOf } from '../../store/databases.js';
import { arg, type Command, type CommandGroup } from '../exec/command.js';
import { executeAtomically } from '../exec/atomic-commands.js';
import { keysAmong } from '../exec/key-arguments.js';
import { Pace } from '../exec/pacing.js';
import { askWithRetries } from '../exec/program-retries.js';
import type { RedisClient } from '../server/redis-client.js';
import type { Reply } from '../resp/replies.js';
import { encodeProgram } from '../scripts/program.js';
import { messagesIn } from '../scripts/published.js';
import { type HandlerRow, handlerCommand, replyIn, unlessFull } from './collection-command.js';

/** The number of elements per step. Each may be on a page of its own. */
export const A_STEP = 250;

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

export function removingCommand(group: CommandGroup, row: HandlerRow, { step, isRepeatable, reply }: Removal): Command {
  const text = Buffer.from(step);
  const command: Command = handlerCommand(group, {
    ...row,
    inSteps: {
      suits: (args) => isRepeatable?.(args) !== false,
      run: (client, ask, args) => removeInSteps(client, ask, arg(keysAmong(command, args), 0), args, text, reply),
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
  const pace = new Pace();
  for (let removed = 0; ;) {
    // A node that is alone answers without returning to the event loop.
    await pace.pause();
    const { encodedReply } = await askWithRetries(ask, [key], script, { maySlice: true, mayLimit: false });
    const bytes = messagesIn(encodedReply).reply;
    const count = /^:(\d+)\r\n$/.exec(toLatin1(bytes))?.[1];
    // Somebody has put something else there meanwhile.
    if (count === undefined) return { type: 'written', bytes };
    removed += Number(count);
    if (Number(count) < A_STEP) return reply?.(args, removed) ?? removed;
  }
}

/**
 * Defines a command that removes the elements that it names, such as XACK, and returns their number. If it is too large
 * for one step or for the free memory, each half of the elements is removed separately.
 * @param fixed The number of arguments before the elements, of which the first is the key.
 */
export function removingNamed(group: CommandGroup, row: HandlerRow, fixed: number): Command {
  const inHalves = async (client: RedisClient, ask: Ask, args: readonly Buffer[]): Promise<Reply> => {
    const middle = (fixed + args.length) >> 1;
    const first = await tryRemoval(client, ask, args.slice(0, middle));
    if (typeof first !== 'number') return first;
    const second = await tryRemoval(client, ask, args.toSpliced(fixed, middle - fixed)).catch((error: unknown) => {
      throw new DcacheError('OUTCOME_UNKNOWN', 'only some of the elements may have been removed', { cause: error });
    });
    return typeof second === 'number' ? first + second : second;
  };
  const suits = (args: readonly Buffer[]): boolean => args.length > fixed + 1;
  const tryRemoval = async (client: RedisClient, ask: Ask, args: readonly Buffer[]): Promise<Reply> => {
    await nextIteration();
    const list = { watched: [], commands: [[Buffer.from(row.name), ...args]], readsOnly: false };
    const replies = await unlessFull(executeAtomically(client, ask, args.slice(0, 1), list), () => suits(args));
    if (replies === 'tooLarge' && suits(args)) return inHalves(client, ask, args);
    const reply = replyIn(replies);
    return toLatin1(reply.bytes).startsWith(':') ? Number(toLatin1(reply.bytes).slice(1)) : reply;
  };
  return handlerCommand(group, { ...row, inSteps: { suits, run: inHalves } });
}
