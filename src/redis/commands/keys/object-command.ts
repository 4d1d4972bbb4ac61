/** Implements OBJECT, which reports the encoding that Redis would use for a value, for tools that inspect it. */
import { assertNever } from '../../../base/assert.js';
import type { Paced } from '../../../base/paced.js';
import type { Collection } from '../../../protocol/collection.js';
import { FieldCursor } from '../../../protocol/fields.js';
import { SortedSet } from '../../../core/types/sorted-set.js';
import { arg, type Command, CommandError, MAX_INT64, toCommand, word } from '../../definition/command.js';
import { helpOf } from '../../definition/command-rows.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { readAll } from '../set/set-commands.js';

/** The thresholds of Redis 7.0's default configuration. */
const MAX_EMBEDDED_BYTES = 44;
const MAX_LISTPACK_FIELDS = 512;
const MAX_LISTPACK_MEMBERS = 128;
const MAX_LISTPACK_BYTES = 64;
const MAX_INTSET_ENTRIES = 512;
/** The maximum size of one field of a listpack-encoded hash, including its lengths. */
const LISTPACK_FIELD_BYTES = 2 * MAX_LISTPACK_BYTES + 2;

/** Redis also refuses each of these under some eviction policies. Either would cost memory for every key. */
const NO_FREQUENCY = 'ERR access frequency not tracked; dcache top and the dashboard list the hot keys';
const NO_IDLE_TIME =
  'ERR idle time not tracked; to remove idle keys, renew a TTL with GETEX or EXPIRE at each use, or let eviction choose them';

function* inspect(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const subcommand = word(args, 0);
  if (subcommand === 'help' && args.length === 1) return helpOf(OBJECT_COMMAND);
  if (!['encoding', 'freq', 'idletime', 'refcount'].includes(subcommand)) {
    throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try OBJECT HELP.`);
  }
  if (args.length !== 2) throw new CommandError(`ERR wrong number of arguments for 'object|${subcommand}' command`);
  const key = arg(args, 1);
  const { found, valueBytes, fieldCount, of = 'hash', as } = context.keyspace.ask({ type: 'inspect', key });
  if (!found) return null;
  switch (subcommand) {
    case 'encoding':
      if (as !== undefined) return 'raw';
      if (fieldCount === undefined) return encodingOf(context, key, valueBytes);
      return yield* collectionEncodingOf(context, key, of, valueBytes, fieldCount);
    case 'freq':
      throw new CommandError(NO_FREQUENCY);
    case 'idletime':
      throw new CommandError(NO_IDLE_TIME);
    default:
      // No two keys share a value.
      return 1;
  }
}

function encodingOf(context: CommandContext, key: Uint8Array, valueBytes: number): Reply {
  if (valueBytes > MAX_EMBEDDED_BYTES) return 'raw';
  const { value } = context.keyspace.ask({ type: 'get', key });
  return value === null ? null : isInteger(Buffer.from(value).toString('latin1')) ? 'int' : 'embstr';
}

function isInteger(text: string): boolean {
  if (!/^(?:0|-?[1-9]\d{0,18})$/.test(text)) return false;
  const value = BigInt(text);
  return value <= MAX_INT64 && value >= -MAX_INT64 - 1n;
}

function* collectionEncodingOf(
  context: CommandContext,
  key: Uint8Array,
  of: Collection,
  valueBytes: number,
  fieldCount: number,
): Paced<Reply> {
  switch (of) {
    case 'hash':
      return hashEncodingOf(context, key, valueBytes, fieldCount);
    case 'set': {
      const members = fieldCount > MAX_INTSET_ENTRIES ? [] : yield* readAll(context.keyspace, key);
      const areIntegers = members.every((member) => isInteger(Buffer.from(member).toString('latin1')));
      return members.length > 0 && areIntegers ? 'intset' : 'hashtable';
    }
    case 'zset': {
      // A member accounts for at most its own field, a leaf and a branch. This avoids reading a large set.
      if (fieldCount > 3 * MAX_LISTPACK_MEMBERS + 1) return 'skiplist';
      const set = SortedSet.open(context.keyspace, key);
      if (set.count > MAX_LISTPACK_MEMBERS) return 'skiplist';
      const members = yield* set.slice(0, set.count);
      return members.some(({ member }) => member.length > MAX_LISTPACK_BYTES) ? 'skiplist' : 'listpack';
    }
    case 'list':
      return 'quicklist';
    case 'stream':
      return 'stream';
    default:
      return assertNever(of, 'collection');
  }
}

function hashEncodingOf(context: CommandContext, key: Uint8Array, valueBytes: number, fieldCount: number): Reply {
  if (fieldCount > MAX_LISTPACK_FIELDS || valueBytes > fieldCount * LISTPACK_FIELD_BYTES) return 'hashtable';
  const { value } = context.keyspace.ask({ type: 'get', key, hash: { type: 'all' } });
  if (value === null) return null;
  const cursor = new FieldCursor(value);
  while (cursor.next()) {
    if (Math.max(cursor.name.length, cursor.value.length) > MAX_LISTPACK_BYTES) return 'hashtable';
  }
  return 'listpack';
}

export const OBJECT_COMMAND: Command = toCommand('generic', {
  name: 'object',
  arity: -2,
  flags: ['readonly'],
  keys: [2, 2, 1],
  since: '2.2.3',
  usage: 'ENCODING key | FREQ key | IDLETIME key | REFCOUNT key',
  summary:
    'Returns the encoding that Redis would use. FREQ and IDLETIME fail for an existing key, because neither is tracked',
  handler: inspect,
});
