/** Lists all commands of the Redis port. The output of COMMAND and the manual are generated from this table. */
import { SAVE_COMMANDS } from '../backup/save-commands.js';
import { BLOCKING_COMMANDS } from '../collections/blocking-commands.js';
import { LIST_COMMANDS } from '../collections/list-commands.js';
import { SET_COMMANDS } from '../collections/set-commands.js';
import { SORT_COMMANDS } from '../collections/sort-command.js';
import { SORTED_SET_COMBINING_COMMANDS } from '../collections/sorted-set-combining.js';
import { SORTED_SET_COMMANDS } from '../collections/sorted-set-commands.js';
import { SORTED_SET_RANGE_COMMANDS } from '../collections/sorted-set-range-commands.js';
import { STREAM_COMMANDS } from '../collections/stream-commands.js';
import { STREAM_DELETION_COMMANDS } from '../collections/stream-deletion.js';
import { GROUP_COMMANDS } from '../collections/stream-group-commands.js';
import { XINFO_COMMAND } from '../collections/stream-info.js';
import { READ_COMMANDS } from '../collections/stream-read.js';
import { CommandError, word, type Command } from '../exec/command.js';
import { helpOf } from '../exec/command-rows.js';
import { GEO_COMMANDS } from '../geo/geo-commands.js';
import { BITMAP_COMMANDS } from '../strings/bitmap-commands.js';
import { HYPERLOGLOG_COMMANDS } from '../strings/hyperloglog-commands.js';
import { LCS_COMMAND } from '../strings/lcs-command.js';
import { FUNCTION_COMMAND } from '../functions/function-command.js';
import { aclCommands } from './acl-commands.js';
import { CLUSTER_COMMANDS } from './cluster-commands.js';
import { CONDITIONAL_COMMANDS } from './conditional-commands.js';
import { CONNECTION_COMMANDS } from './connection-commands.js';
import { DUMP_COMMANDS } from './dump-commands.js';
import { HASH_COMMANDS } from './hash-commands.js';
import { HASH_EXPIRY_COMMANDS } from './hash-expiry-commands.js';
import { KEY_COMMANDS } from './key-commands.js';
import { MONITORING_COMMANDS } from './monitoring-commands.js';
import { OBJECT_COMMAND } from './object-command.js';
import { PUBSUB_COMMANDS } from './pubsub-commands.js';
import { RENAME_COMMANDS } from './rename-commands.js';
import { REPLICATION_COMMANDS } from './replication-commands.js';
import { SCRIPT_COMMANDS } from './script-commands.js';
import { serverCommands } from './server-commands.js';
import { STRING_COMMANDS } from './string-commands.js';
import { SWAPDB_COMMAND } from './swap-databases.js';
import { TRANSACTION_COMMANDS } from './transaction-commands.js';

const table = new Map<string, Command>();
const groups = [
  STRING_COMMANDS,
  [LCS_COMMAND],
  BITMAP_COMMANDS,
  HYPERLOGLOG_COMMANDS,
  HASH_COMMANDS,
  HASH_EXPIRY_COMMANDS,
  CONDITIONAL_COMMANDS,
  SET_COMMANDS,
  SORTED_SET_COMMANDS,
  SORTED_SET_RANGE_COMMANDS,
  SORTED_SET_COMBINING_COMMANDS,
  GEO_COMMANDS,
  LIST_COMMANDS,
  BLOCKING_COMMANDS,
  SORT_COMMANDS,
  STREAM_COMMANDS,
  READ_COMMANDS,
  GROUP_COMMANDS,
  STREAM_DELETION_COMMANDS,
  [XINFO_COMMAND],
  KEY_COMMANDS,
  RENAME_COMMANDS,
  [OBJECT_COMMAND, SWAPDB_COMMAND],
  DUMP_COMMANDS,
  TRANSACTION_COMMANDS,
  SCRIPT_COMMANDS,
  [FUNCTION_COMMAND],
  CONNECTION_COMMANDS,
  CLUSTER_COMMANDS,
  MONITORING_COMMANDS,
  REPLICATION_COMMANDS,
  SAVE_COMMANDS,
  PUBSUB_COMMANDS,
  serverCommands(table),
  aclCommands(table),
];
/** The container commands, which have subcommands. */
const CONTAINERS = [
  'acl',
  'client',
  'cluster',
  'command',
  'config',
  'function',
  'latency',
  'memory',
  'module',
  'pubsub',
  'script',
  'slowlog',
  'xgroup',
  'xinfo',
];

function withHelp(command: Command): Command {
  if (!CONTAINERS.includes(command.name)) return command;
  const { run, handler } = command;
  const asksHelp = (args: readonly Buffer[]): boolean => {
    if (args.length === 0 || word(args, 0) !== 'help') return false;
    if (args.length > 1) throw new CommandError(`ERR wrong number of arguments for '${command.name}|help' command`);
    return true;
  };
  return {
    ...command,
    ...(run && { run: (client, args) => (asksHelp(args) ? helpOf(command) : run(client, args)) }),
    ...(handler && { handler: (context, args) => (asksHelp(args) ? helpOf(command) : handler(context, args)) }),
  };
}

for (const command of groups.flat()) table.set(command.name, withHelp(command));

/** All commands, by lower-case name. */
export const COMMANDS: ReadonlyMap<string, Command> = table;
