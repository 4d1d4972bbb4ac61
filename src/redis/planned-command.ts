/** Commands that are told by what they ask (plan.ts). */
import { asDcacheError } from '../base/errors.js';
import type { OrderedRequests } from './ordered-requests.js';
import { isWrite, type KeyRequest } from '../store/requests.js';
import { ONE_KEY, type Command, type CommandGroup } from './command.js';
import { forEachKey, writeEachKey } from './many-keys.js';
import { tellReplies, type KeyAnswer, type Plan } from './plan.js';
import type { Reply } from './replies.js';

/** Each request by itself, unless the plan says otherwise: others may see some of them done and not the rest. */
export async function carryOut(store: Pick<OrderedRequests, 'execute'>, plan: Plan): Promise<Reply> {
  const { requests, tell, refused, atOnce } = plan;
  const execute = async (request: KeyRequest): Promise<KeyAnswer> => (await store.execute(request)) as KeyAnswer;
  const [first] = requests;
  if (first !== undefined && atOnce !== undefined) {
    const { unchanged, otherwise } = atOnce;
    const answer = await store.execute({ type: 'transaction', key: first.key, unchanged, requests });
    return answer.type === 'transaction' && answer.replies !== null ? tellReplies(plan, answer.replies) : otherwise();
  }
  try {
    if (first !== undefined && requests.length === 1) return tell([await execute(first)]);
    return tell(await (first !== undefined && isWrite(first) ? writeEachKey : forEachKey)(requests, execute));
  } catch (error) {
    throw refused?.(asDcacheError(error)) ?? error;
  }
}

/** What tables of commands have. One without `run` runs by its plan. */
export type CommandRow = Omit<Command, 'group' | 'keys'> & Partial<Pick<Command, 'keys'>>;

export function toCommand(group: CommandGroup, row: CommandRow): Command {
  return { keys: ONE_KEY, ...row, group };
}
