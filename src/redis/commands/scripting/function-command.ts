/** Implements FUNCTION. FCALL is a variant of EVAL (scripting/script-commands.ts). */
import { fromLatin1 } from '../../../base/bytes.js';
import { matchesGlob } from '../../../base/glob.js';
import type { RedisClient } from '../../client/redis-client.js';
import { arg, type Command, CommandError, NO_KEYS, word } from '../../definition/command.js';
import type { Libraries, Library } from '../../program/library.js';
import { textOf } from '../../program/program.js';
import { decodeLibraries, encodeLibraries } from '../../rdb/dump-functions.js';
import { DumpError } from '../../rdb/dump-strings.js';
import { OK, type Reply } from '../../resp/replies.js';
import { killScripts } from './kill-scripts.js';

type Subcommand = (client: RedisClient, args: readonly Buffer[]) => Reply | Promise<Reply>;

const map = (entries: Readonly<Record<string, Reply>>): Reply => ({ type: 'map', entries: Object.entries(entries) });

/** A function runs with its caller's rights, so only a user who may write every key may change one. */
function requireWritable({ authContext, node }: RedisClient): Libraries {
  authContext.requireRole('write');
  if ((authContext.user?.prefixes.length ?? 0) > 0)
    throw new CommandError('NOPERM a user that is restricted to key prefixes may not change function libraries');
  return node.functions;
}

const load: Subcommand = async (client, args) => {
  const unknown = args.slice(0, -1).find((_, i) => word(args, i) !== 'replace');
  if (unknown !== undefined) throw new CommandError(`ERR Unknown option given: ${unknown.toString()}`);
  const [name = null] = await requireWritable(client).load(
    [textOf(arg(args, args.length - 1))],
    args.length > 1 ? 'replace' : 'append',
  );
  return name;
};

const restore: Subcommand = async (client, args) => {
  const policy = args.length > 1 ? word(args, 1) : 'append';
  if (policy !== 'append' && policy !== 'replace' && policy !== 'flush')
    throw new CommandError('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
  try {
    await requireWritable(client).load(decodeLibraries(arg(args, 0)), policy);
  } catch (error) {
    throw error instanceof DumpError ? new CommandError(error.message, { cause: error }) : error;
  }
  return OK;
};

const flush: Subcommand = async (client, args) => {
  if (args.length > 0 && !['sync', 'async'].includes(word(args, 0)))
    throw new CommandError('ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
  // Without libraries it changes nothing, so it is accepted from every user.
  if (client.node.functions.all.length > 0) await requireWritable(client).load([], 'flush');
  else client.node.functions.onFlushed();
  return OK;
};

const list: Subcommand = ({ node }, args) => {
  let withCode = false;
  let pattern: Buffer | undefined;
  for (let i = 0; i < args.length; i++) {
    if (!withCode && word(args, i) === 'withcode') withCode = true;
    else if (pattern !== undefined || word(args, i) !== 'libraryname')
      throw new CommandError(`ERR Unknown argument ${arg(args, i).toString()}`);
    else if ((pattern = args[++i]) === undefined) throw new CommandError('ERR library name argument was not given');
  }
  const isWanted = ({ name }: Library): boolean => pattern === undefined || matchesGlob(pattern, fromLatin1(name));
  return node.functions.all.filter(isWanted).map((library) => describe(library, withCode));
};

function describe(library: Library, withCode: boolean): Reply {
  const functions = library.functions.map(({ name, description, flags }) =>
    map({
      name,
      description: description === undefined ? null : fromLatin1(description),
      flags: { type: 'set', items: flags.map((text) => ({ type: 'status', text })) },
    }),
  );
  return map({
    library_name: library.name,
    engine: 'LUA',
    functions,
    ...(withCode && { library_code: fromLatin1(library.code) }),
  });
}

const stats: Subcommand = ({ node }) => {
  const { all } = node.functions;
  const counts = { libraries_count: all.length, functions_count: all.flatMap(({ functions }) => functions).length };
  return map({ running_script: null, engines: map({ LUA: map(counts) }) });
};

const SUBCOMMANDS = new Map<string, readonly [minArgs: number, maxArgs: number, Subcommand]>([
  ['load', [1, Infinity, load]],
  [
    'delete',
    [
      1,
      1,
      (client, args) =>
        requireWritable(client)
          .delete(textOf(arg(args, 0)))
          .then(() => OK),
    ],
  ],
  ['flush', [0, 1, flush]],
  ['list', [0, Infinity, list]],
  ['dump', [0, 0, ({ node }) => encodeLibraries(node.functions.all.map(({ code }) => code))]],
  ['restore', [1, 2, restore]],
  ['stats', [0, 0, stats]],
  ['kill', [0, 0, (client) => killScripts(client, 'function')]],
]);

export const FUNCTION_COMMAND: Command = {
  name: 'function',
  arity: -2,
  flags: ['noscript'],
  keys: NO_KEYS,
  group: 'scripting',
  since: '7.0.0',
  usage:
    'LOAD [REPLACE] code | DELETE library | FLUSH [ASYNC | SYNC] | LIST [LIBRARYNAME pattern] [WITHCODE] | DUMP | RESTORE payload [APPEND | REPLACE | FLUSH] | STATS | KILL',
  summary: 'Manages the Lua function libraries of the cluster',
  isBarrier: true,
  async run(client, args) {
    const { functions } = client.node;
    await (word(args, 0) === 'kill' ? functions.parsing() : functions.untilCurrent());
    const [min = 0, max = 0, run] = SUBCOMMANDS.get(word(args, 0)) ?? [];
    if (run !== undefined && args.length > min && args.length <= max + 1) return run(client, args.slice(1));
    const problem = run === undefined ? '' : ' or wrong number of arguments for';
    throw new CommandError(`ERR unknown subcommand${problem} '${arg(args, 0).toString()}'. Try FUNCTION HELP.`);
  },
};
