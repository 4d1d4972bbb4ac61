/** Commands that remove more of a collection than one turn takes: they come to the same step by step, and others may see the middle. */
import { toLatin1 } from '../../base/bytes.js';
import type { Ask } from '../../service/ask.js';
import { databaseOf } from '../../store/databases.js';
import { arg, type Command, type CommandGroup } from '../command.js';
import { askScript } from '../programs-in-turn.js';
import type { RedisClient } from '../redis-client.js';
import type { Reply } from '../replies.js';
import { encodeProgram } from '../scripts/program.js';
import { messagesIn } from '../scripts/published.js';
import { type CourseRow, courseCommand } from './collection-command.js';

/** Elements: each may have a page of its own. */
export const A_STEP = 250;

export interface Removal {
  /** In Lua: removes some of those that the command would at that moment, and tells how many. `ARGV` are the words behind the key. */
  readonly step: string;
  /** Whether the words mean the same after each step; always if left out. */
  readonly isRepeatable?: (args: readonly Buffer[]) => boolean;
  /** In place of the number of all that were removed. */
  readonly reply?: Reply;
}

export function removingCommand(group: CommandGroup, row: CourseRow, { step, isRepeatable, reply }: Removal): Command {
  const text = Buffer.from(step);
  return courseCommand(group, {
    ...row,
    inSteps: {
      suits: (args) => isRepeatable?.(args) !== false,
      run: (client, ask, args) => removeInSteps(client, ask, args, text, reply),
    },
  });
}

async function removeInSteps(
  { protocol }: RedisClient,
  ask: Ask,
  args: readonly Buffer[],
  text: Buffer,
  reply?: Reply,
): Promise<Reply> {
  const key = arg(args, 0);
  const scope = { database: databaseOf(key), isCluster: false, declared: 1, prefixes: [] };
  const script = { program: encodeProgram({ text, args: args.slice(1), protocol, scope }), readsOnly: false };
  for (let removed = 0; ;) {
    const bytes = messagesIn(await askScript(ask, [key], script)).reply;
    const count = /^:(\d+)\r\n$/.exec(toLatin1(bytes))?.[1];
    // Somebody has put something else there meanwhile.
    if (count === undefined) return { type: 'written', bytes };
    removed += Number(count);
    if (Number(count) < A_STEP) return reply ?? removed;
  }
}
