/**
 * Runs collection commands on the node that owns their keys (plan.ts), whether standalone or in scripts and
 * transactions.
 */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Ask } from '../../service/ask.js';
import { asLongProgram } from '../../store/scripts.js';
import {
  type Command,
  CommandError,
  type CommandGroup,
  crossSlot,
  usesScatterGather,
  ONE_KEY,
  isTimeSliced,
} from '../exec/command.js';
import { askCommands } from '../exec/atomic-commands.js';
import { keysAmong } from '../exec/key-arguments.js';
import { possibleRetries } from '../exec/program-retries.js';
import { runBatched } from '../exec/script-batcher.js';
import type { RedisClient } from '../server/redis-client.js';
import type { Reply } from '../resp/replies.js';
import { type CommandReplies, decodeReplies, encodeCommands } from '../scripts/program.js';
import { routingKeys } from '../exec/unstorable-keys.js';
import { SCATTER_GATHER_CONTEXT, scatterGather } from './scatter-gather.js';
import { popInSteps } from './pop-in-steps.js';

export type HandlerRow = Omit<Command, 'group' | 'keys' | 'run' | 'plan' | 'handler'> &
  Partial<Pick<Command, 'keys' | 'run'>> &
  Required<Pick<Command, 'handler'>>;

export function handlerCommand(group: CommandGroup, row: HandlerRow): Command {
  const command: Command = {
    keys: ONE_KEY,
    run: (client, args) => runHandler(client, command, args),
    ...row,
    group,
  };
  return command;
}

class TooLargeForOneStep extends CommandError {
  constructor() {
    const most = LIMITS.maxTransactionBytes;
    super(`ERR the command would read or write more than ${most} bytes atomically; nothing was changed`);
  }
}

/** The reply when nothing was popped because other clients have waited longer for the available elements. */
export const YIELDED: Reply = { type: 'no-array' };

/**
 * Runs a command atomically. A read-only command may have keys in different hash slots, which are then read one after
 * another.
 * @param yields The keys from which it must not take elements that other clients are waiting for.
 */
export async function runHandler(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  yields?: readonly Buffer[],
): Promise<Reply> {
  const keys = routingKeys(keysAmong(command, args));
  const readsOnly = !command.flags.includes('write');
  const { requests, node, protocol } = client;
  const { handler } = command;
  // Without keys it will say what is wrong with its words.
  if (handler !== undefined && (keys.length === 0 || (readsOnly && !node.service.areTogether(keys)))) {
    return requests.alone((ask) => scatterGather(ask, handler(args, SCATTER_GATHER_CONTEXT), protocol));
  }
  if (!node.service.areTogether(keys)) throw crossSlot(node.owners);
  const program = encodeCommands({
    watched: [],
    yields,
    commands: [[Buffer.from(command.name), ...args]],
    protocol,
  });
  const replyOf = (answer: CommandReplies): Reply =>
    answer === 'changed' && yields !== undefined ? YIELDED : replyIn(answer);
  const script = { program, readsOnly };
  const deliver = async (ask: Ask): Promise<Reply> => {
    const possible = possibleRetries(node.service);
    const retries = { ...possible, maySlice: possible.maySlice && isTimeSliced(command) };
    const { replies, limit } = await askCommands(ask, keys, script, retries);
    const reply = firstReplyIn(replies);
    if (command.delivers !== 'wholeCount' || limit === Infinity || reply === undefined) return replyOf(replies);
    return popInSteps(command, args, { reply, limit }, async (key, words) => {
      const next = encodeCommands({ watched: [], commands: [words], protocol });
      const step = await askCommands(ask, [key], { program: next, readsOnly }, retries);
      const popped = firstReplyIn(step.replies);
      return popped && { reply: popped, limit: step.limit };
    });
  };
  return runBatched(client, {
    program,
    readsOnly,
    keys,
    words: args.length,
    digest: '',
    usesOneKey: keys.length === 1,
    resultOf: (encodedReply) => replyOf(decodeReplies(encodedReply)),
    async byItself(ask) {
      if (command.delivers !== undefined && !readsOnly) return deliver(ask);
      const { inSteps } = command;
      const hasSteps = (): boolean => inSteps?.suits(args) === true;
      const asked = askCommands(ask, keys, script).then(({ replies }) => replies);
      const replies = await unlessFull(asked, hasSteps);
      if (replies !== 'tooLarge' || handler === undefined) return replyOf(replies);
      if (usesScatterGather(command)) {
        return scatterGather(ask, handler(args, SCATTER_GATHER_CONTEXT), protocol).catch((error: unknown) => {
          // A very large stream cannot be read from here while producers add to it.
          const isChanging = error instanceof DcacheError && error.code === 'OVERLOADED';
          if (isChanging && readsOnly && command.group === 'stream') return deliver(ask);
          throw error;
        });
      }
      if (inSteps !== undefined && hasSteps()) return inSteps.run(client, ask, args);
      if (!isTimeSliced(command) || !node.service.hasDatabases) return replyOf(replies);
      return replyOf((await askCommands(ask, keys, { program: asLongProgram(program), readsOnly })).replies);
    },
  });
}

/**
 * Returns the reply of a single-command list that watches no keys.
 * @throws CommandError if the command was too large.
 */
export function replyIn(replies: CommandReplies): Extract<Reply, { readonly type: 'written' }> {
  if (replies === 'tooLarge') throw new TooLargeForOneStep();
  if (replies === 'changed') throw new DcacheError('INTERNAL', 'nothing was watched, and something has changed');
  return { type: 'written', bytes: 'refused' in replies ? replies.refused : (replies[0] ?? Buffer.alloc(0)) };
}

/**
 * Treats an out-of-memory refusal as "too large" if the removal can be split into smaller steps. A removal needs memory
 * for the pages that it rewrites.
 */
export async function unlessFull(asked: Promise<CommandReplies>, hasSteps: () => boolean): Promise<CommandReplies> {
  try {
    return await asked;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'STORE_FULL' && hasSteps()) return 'tooLarge';
    throw error;
  }
}

function firstReplyIn(replies: CommandReplies): Uint8Array | undefined {
  return typeof replies === 'string' || 'refused' in replies ? undefined : replies[0];
}
