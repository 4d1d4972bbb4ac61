/** Commands about collections that are decided where their keys are (plan.ts), by themselves as well as in scripts and transactions. */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { asLongProgram } from '../../store/scripts.js';
import {
  type Command,
  CommandError,
  type CommandGroup,
  crossSlot,
  goesOneByOne,
  ONE_KEY,
  runsInTurns,
} from '../command.js';
import { askCommands } from '../commands-at-once.js';
import { keysAmong } from '../keys-among.js';
import type { Course } from '../plan.js';
import { runInTurn } from '../programs-in-turn.js';
import type { RedisClient } from '../redis-client.js';
import type { Reply } from '../replies.js';
import { type CommandReplies, decodeReplies, encodeCommands } from '../scripts/program.js';
import { oneByOne } from './one-by-one.js';

export type CourseRow = Omit<Command, 'group' | 'keys' | 'run' | 'plan' | 'course'> &
  Partial<Pick<Command, 'keys' | 'run'>> & { readonly course: (args: readonly Buffer[]) => Course };

export function courseCommand(group: CommandGroup, row: CourseRow): Command {
  const command: Command = {
    keys: ONE_KEY,
    run: (client, args) => runCourse(client, command, args),
    ...row,
    group,
  };
  return command;
}

class TooLargeForOneStep extends CommandError {
  constructor() {
    const most = LIMITS.maxTransactionBytes;
    super(`ERR the command would read or write more than ${most} bytes in one step; nothing is done`);
  }
}

/** Nothing is done, since others have waited longer for what there is. */
export const YIELDED: Reply = { type: 'no-array' };

/**
 * In one step. What only reads may be about keys that are apart: then they are read one after the other.
 * @param yields keys from which it takes nothing that others wait for
 */
export async function runCourse(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  yields?: readonly Buffer[],
): Promise<Reply> {
  const keys = keysAmong(command, args);
  const readsOnly = !command.flags.includes('write');
  const { requests, node } = client;
  const { course } = command;
  // Without keys it will say what is wrong with its words.
  if (course !== undefined && (keys.length === 0 || (readsOnly && !node.service.areTogether(keys)))) {
    return requests.alone((ask) => oneByOne(ask, course(args), client.protocol));
  }
  if (!node.service.areTogether(keys)) throw crossSlot(node.owners);
  const program = encodeCommands({
    watched: [],
    yields,
    commands: [[Buffer.from(command.name), ...args]],
    protocol: client.protocol,
  });
  const replyOf = (answer: CommandReplies): Reply => {
    if (answer === 'tooLarge') throw new TooLargeForOneStep();
    if (answer === 'changed' && yields !== undefined) return YIELDED;
    if (answer === 'changed') throw new DcacheError('INTERNAL', 'nothing was watched, and something has changed');
    return { type: 'written', bytes: 'refused' in answer ? answer.refused : (answer[0] ?? Buffer.alloc(0)) };
  };
  return runInTurn(client, {
    program,
    readsOnly,
    keys,
    words: args.length,
    digest: '',
    usesOneKey: keys.length === 1,
    resultOf: (told) => replyOf(decodeReplies(told)),
    async byItself(ask) {
      const answer = await askCommands(ask, keys, { program, readsOnly });
      if (answer !== 'tooLarge' || course === undefined) return replyOf(answer);
      if (goesOneByOne(command)) return oneByOne(ask, course(args), client.protocol);
      if (command.inSteps?.suits(args) === true) return command.inSteps.run(client, ask, args);
      if (!runsInTurns(command) || !node.service.hasDatabases) return replyOf(answer);
      return replyOf(await askCommands(ask, keys, { program: asLongProgram(program), readsOnly }));
    },
  });
}
