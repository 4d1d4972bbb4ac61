/** Tries the commands that `--follow` sends to its source, so that a denied one is known before anything is loaded. */
import { DcacheError } from '../../base/errors.js';
import type { RedisConnection } from '../redis-source/connection.js';

const KEY = 'dcache-migrate-probe';
/** None of them writes. SELECT is left out, because a source with one database never needs it. */
const COMMANDS = [
  ['ROLE'],
  ['TIME'],
  ['TYPE', KEY],
  ['PTTL', KEY],
  ['DUMP', KEY],
  ['COMMAND', 'GETKEYS', 'GET', KEY],
  ['MULTI'],
  ['EXEC'],
];
/** Other errors, such as a redirection or a denied key, show that the command itself is allowed. */
const DENIED = /^ERR unknown (?:sub)?command|^NOPERM .*(?:command|subcommand)/i;

/** Returns why the source cannot be followed, or undefined if it allows all commands. */
export async function followProblem(source: RedisConnection): Promise<string | undefined> {
  const replies = await source.sendAll(COMMANDS.map((words) => ['callBuffer', ...words]));
  const denied = COMMANDS.filter((_, i) => replies[i] instanceof Error && DENIED.test(replies[i].message));
  if (denied.length === 0) return undefined;
  return `${source.name} denies ${denied.map(([name]) => name).join(', ')}, which --follow needs`;
}

/** Rejects with NOT_ALLOWED if one of the sources cannot be followed. */
export async function checkFollowable(sources: readonly RedisConnection[]): Promise<void> {
  for (const source of sources) {
    const problem = await followProblem(source);
    if (problem !== undefined) throw new DcacheError('NOT_ALLOWED', problem);
  }
}
