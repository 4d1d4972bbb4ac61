/** Implements the commands that Redis tools use to find slow requests and large values. */
import { isIP } from 'node:net';
import { shownName } from '../../store/databases.js';
import { recordBytes, RECORD_VALUE } from '../../store/segments/record.js';
import { arg, CommandError, integer, NO_KEYS, syntaxError, word, type Command } from '../exec/command.js';
import { OK, type Reply } from '../resp/replies.js';
import type { RedisClient } from '../server/redis-client.js';

const USUAL_COUNT = 10;
/** The unsupported subcommands of MEMORY, and the dcache tools to use instead. */
const ELSEWHERE: readonly string[] = ['doctor', 'stats', 'purge', 'malloc-stats'];
const MEMORY_TOOLS = 'use `dcache cluster status` or INFO memory';

function slowlog({ node, authContext }: RedisClient, args: readonly Buffer[]): Reply {
  const { slowRequests } = node.service.activity;
  const subcommand = word(args, 0);
  if (subcommand === 'get' && args.length <= 2) {
    const count = args.length === 1 ? USUAL_COUNT : integer(arg(args, 1));
    if (count < -1) throw new CommandError('ERR count should be greater than or equal to -1');
    const all = slowRequests.all.slice(0, count === -1 ? undefined : count);
    const known = new Set(authContext.visible(all));
    return all.map((request): Reply => {
      const { id, atMs, ms, type, key, from } = request;
      const words = key.length > 0 && known.has(request) ? [type, shownName(key)] : [type];
      // Clients take it apart at the colon.
      const address = isIP(from) > 0 ? `${from}:0` : from;
      return [id, Math.floor(atMs / 1000), Math.round(ms * 1000), words, address, ''];
    });
  }
  if (subcommand === 'len' && args.length === 1) return slowRequests.all.length;
  if (subcommand !== 'reset' || args.length !== 1) {
    throw new CommandError(
      `ERR unknown subcommand or wrong number of arguments for '${arg(args, 0).toString()}'. Try SLOWLOG HELP.`,
    );
  }
  authContext.may('admin');
  slowRequests.clear();
  return OK;
}

export const MONITORING_COMMANDS: readonly Command[] = [
  {
    name: 'slowlog',
    arity: -2,
    flags: ['loading', 'stale'],
    keys: NO_KEYS,
    group: 'server',
    since: '2.2.12',
    usage: 'GET [count] | LEN | RESET',
    summary: 'Lists requests to this node that took 10 ms or longer, newest first, with their type and first key',
    run: slowlog,
  },
  {
    name: 'memory',
    arity: -2,
    flags: ['readonly'],
    keys: [2, 2, 1],
    group: 'server',
    since: '4.0.0',
    usage: 'USAGE key [SAMPLES count]',
    summary: 'Returns the bytes that a key and its value use on one node, uncompressed and without parity or index',
    isDirect: true,
    handler: ({ keyspace }, args) => {
      const subcommand = word(args, 0);
      if (ELSEWHERE.includes(subcommand)) {
        throw new CommandError(`ERR MEMORY ${subcommand.toUpperCase()} is not supported: ${MEMORY_TOOLS}`);
      }
      const isUsage =
        subcommand === 'usage' && (args.length === 2 || (args.length === 4 && word(args, 2) === 'samples'));
      if (!isUsage) throw syntaxError();
      if (args.length === 4) integer(arg(args, 3));
      const key = arg(args, 1);
      const { found, valueBytes, ttlMs } = keyspace.ask({ type: 'inspect', key });
      return found ? recordBytes(RECORD_VALUE, key.length, valueBytes, ttlMs !== null) : null;
    },
  },
];
