/** Runs commands that are defined by a plan (plan.ts). */
import { asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { OrderedRequests } from './ordered-requests.js';
import { isWrite, type KeyRequest } from '../../store/requests.js';
import { ONE_KEY, type Command, type CommandGroup } from './command.js';
import { forEachKey, partlyWritten, writeEachKey } from './multi-key.js';
import { ITEMS_A_PIECE, Pace } from './pacing.js';
import { toReplies, type KeyAnswer, type Plan } from './plan.js';
import type { Reply } from '../resp/replies.js';

type Store = Pick<OrderedRequests, 'execute'>;

/** Executes each request separately unless the plan says otherwise, so the command is not atomic. */
export async function executePlan(store: Store, plan: Plan): Promise<Reply> {
  const { requests, toReply, refused, atOnce } = plan;
  const execute = async (request: KeyRequest): Promise<KeyAnswer> => (await store.execute(request)) as KeyAnswer;
  const [first] = requests;
  if (first !== undefined && atOnce !== undefined) {
    const { unchanged, otherwise } = atOnce;
    const answer = await store.execute({ type: 'transaction', key: first.key, unchanged, requests });
    return answer.type === 'transaction' && answer.replies !== null ? toReplies(plan, answer.replies) : otherwise();
  }
  try {
    if (first !== undefined && requests.length === 1) return toReply([await execute(first)]);
    return toReply(await (first !== undefined && isWrite(first) ? writeEachKey : forEachKey)(requests, execute));
  } catch (error) {
    throw refused?.(asDcacheError(error)) ?? error;
  }
}

/**
 * Runs a command that has no `run`. A command with very many keys is planned in pieces, and their counts are summed.
 */
export function runByPlan(store: Store, command: Command, args: readonly Buffer[]): Reply | Promise<Reply> {
  const {
    plan,
    keys: [, lastKey, wordsAKey],
  } = command;
  if (plan === undefined) return null;
  if (lastKey !== -1 || args.length <= ITEMS_A_PIECE) return executePlan(store, plan(args));
  // It says what is wrong with a key that lacks its value.
  if (args.length % wordsAKey !== 0) return executePlan(store, plan(args.slice(-1)));
  return inPieces(store, plan, args, wordsAKey);
}

async function inPieces(
  store: Store,
  plan: (args: readonly Buffer[]) => Plan,
  args: readonly Buffer[],
  wordsAKey: number,
): Promise<Reply> {
  const pace = new Pace();
  const words = wordsAKey * LIMITS.maxRequestsPerRedisConnection;
  let total: Reply = 0;
  for (let from = 0; from < args.length; from += words) {
    await pace.pause();
    const piece = plan(args.slice(from, from + words));
    try {
      const reply = await executePlan(store, piece);
      total = typeof reply === 'number' && typeof total === 'number' ? total + reply : reply;
    } catch (error) {
      if (from === 0 || !piece.requests.some(isWrite)) throw error;
      throw partlyWritten((args.length - from) / wordsAKey, args.length / wordsAKey, asDcacheError(error));
    }
  }
  return total;
}

/** A row of a command table. A command without `run` runs by its plan. */
export type CommandRow = Omit<Command, 'group' | 'keys'> & Partial<Pick<Command, 'keys'>>;

export function toCommand(group: CommandGroup, row: CommandRow): Command {
  return { keys: ONE_KEY, ...row, group };
}
