/** Lists all commands of the Redis port. The output of COMMAND and the manual are generated from this table. */
import { CommandError, word, type Command } from '../definition/command.js';
import { helpOf } from '../definition/command-rows.js';
import { BITMAP_COMMANDS } from './bitmap/bitmap-commands.js';
import { BLOCKING_COMMANDS } from './blocking/blocking-commands.js';
import { GEO_COMMANDS } from './geo/geo-commands.js';
import { HASH_COMMANDS } from './hash/hash-commands.js';
import { HASH_EXPIRY_COMMANDS } from './hash/hash-expiry-commands.js';
import { HYPERLOGLOG_COMMANDS } from './hyperloglog/hyperloglog-commands.js';
import { JSON_COMMANDS } from './json/json-commands.js';
import { DUMP_COMMANDS } from './keys/dump-commands.js';
import { KEY_COMMANDS } from './keys/key-commands.js';
import { KEYSPACE_COMMANDS } from './keys/keyspace-commands.js';
import { OBJECT_COMMAND } from './keys/object-command.js';
import { RENAME_COMMANDS } from './keys/rename-commands.js';
import { SORT_COMMANDS } from './keys/sort-command.js';
import { LIST_COMMANDS } from './list/list-commands.js';
import { FUNCTION_COMMAND } from './scripting/function-command.js';
import { SCRIPT_COMMANDS } from './scripting/script-commands.js';
import { aclCommands } from './server/acl-commands.js';
import { CLUSTER_COMMANDS } from './server/cluster-commands.js';
import { CONNECTION_COMMANDS } from './server/connection-commands.js';
import { MONITORING_COMMANDS } from './server/monitoring-commands.js';
import { PUBSUB_COMMANDS } from './server/pubsub-commands.js';
import { REPLICATION_COMMANDS } from './server/replication-commands.js';
import { SAVE_COMMANDS } from './server/save-commands.js';
import { serverCommands } from './server/server-commands.js';
import { SET_COMMANDS } from './set/set-commands.js';
import { STREAM_COMMANDS } from './stream/stream-commands.js';
import { STREAM_DELETION_COMMANDS } from './stream/stream-deletion.js';
import { GROUP_COMMANDS } from './stream/stream-group-commands.js';
import { XINFO_COMMAND } from './stream/stream-info.js';
import { READ_COMMANDS } from './stream/stream-read.js';
import { CONDITIONAL_COMMANDS } from './string/conditional-commands.js';
import { LCS_COMMAND } from './string/lcs-command.js';
import { STRING_COMMANDS } from './string/string-commands.js';
import { TRANSACTION_COMMANDS } from './transactions/transaction-commands.js';
import { SORTED_SET_COMBINING_COMMANDS } from './zset/sorted-set-combining.js';
import { SORTED_SET_COMMANDS } from './zset/sorted-set-commands.js';
import { SORTED_SET_RANGE_COMMANDS } from './zset/sorted-set-range-commands.js';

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
  JSON_COMMANDS,
  KEY_COMMANDS,
  KEYSPACE_COMMANDS,
  RENAME_COMMANDS,
  [OBJECT_COMMAND],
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
  'json.debug',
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
  const isHelpRequest = (args: readonly Buffer[]): boolean => {
    if (args.length === 0 || word(args, 0) !== 'help') return false;
    if (args.length > 1) throw new CommandError(`ERR wrong number of arguments for '${command.name}|help' command`);
    return true;
  };
  return {
    ...command,
    ...(run && { run: (client, args) => (isHelpRequest(args) ? helpOf(command) : run(client, args)) }),
    ...(handler && { handler: (context, args) => (isHelpRequest(args) ? helpOf(command) : handler(context, args)) }),
  };
}

for (const command of groups.flat()) table.set(command.name, withHelp(command));

/** All commands, by lower-case name. */
export const COMMANDS: ReadonlyMap<string, Command> = table;
