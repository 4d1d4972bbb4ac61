/** Implements the hash commands. Each has a single key, so all of them can be part of a transaction. */
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import type { Field } from '../../../protocol/fields.js';
import type { AnswerTo, Keyspace } from '../../../core/store/keyspace.js';
import { hexToDecimal, parseDecimal } from '../../../protocol/number-values.js';
import type { HashChange } from '../../../protocol/requests.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  int64,
  randomCount,
  COUNTED_ELEMENTS,
  type RepeatedElements,
  toCommand,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';
import { arithmeticError } from '../string/string-commands.js';
import { fieldCountHandler, fieldValues, listAllHandler } from './field-reads.js';
import { randomFields } from './random-fields.js';
import { scanHandler } from './scan-fields.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

/** Returns the index of the first field-value pair, once it is known that the last one is complete. */
function firstPairIndex(command: string, args: readonly Buffer[]): number {
  if (args.length % 2 === 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  return 1;
}

function pairsOf(command: string, reply: RepeatedElements['reply']): RepeatedElements {
  return { start: (args) => firstPairIndex(command, args), width: 2, reply };
}

/** Parses the field-value pairs after the key. */
function parseFields(command: string, args: readonly Buffer[]): Field[] {
  const fields: Field[] = [];
  for (let i = firstPairIndex(command, args); i < args.length; i += 2)
    fields.push({ name: arg(args, i), value: arg(args, i + 1) });
  return fields;
}

const change = (keyspace: Keyspace, args: readonly Buffer[], what: HashChange): AnswerTo<'change-hash'> =>
  keyspace.ask({ type: 'change-hash', key: arg(args, 0), change: what });

const fieldValue = (keyspace: Keyspace, args: readonly Buffer[]): Uint8Array | null =>
  fieldValues(keyspace, arg(args, 0), [arg(args, 1)])[0] ?? null;

const increment: Handler = ({ keyspace }, args) => {
  const what = { type: 'increment', name: arg(args, 1), delta: int64(arg(args, 2)) } as const;
  try {
    return BigInt(toLatin1(change(keyspace, args, what).value ?? EMPTY_BYTES));
  } catch (error) {
    throw arithmeticError(error, 'ERR hash value is not an integer', 'ERR increment or decrement would overflow');
  }
};

const incrByFloat: Handler = ({ keyspace }, args) => {
  const delta = hexToDecimal(arg(args, 2).toString('latin1'));
  if (/^[+-]?inf(inity)?$/i.test(delta)) throw new CommandError('ERR value is NaN or Infinity');
  if (parseDecimal(delta) === undefined) throw new CommandError('ERR value is not a valid float');
  try {
    return change(keyspace, args, { type: 'add', name: arg(args, 1), delta }).value;
  } catch (error) {
    throw arithmeticError(error, 'ERR hash value is not a float', 'ERR increment would produce NaN or Infinity');
  }
};

/** Returns how many fields are requested, and the function that builds the reply. */
function randomQuery(args: readonly Buffer[]): readonly [count: number, toReply: (picked: readonly Field[]) => Reply] {
  if (args.length === 1) return [1, ([field]) => field?.name ?? null];
  const { count, withValues } = randomCount(args, 'withvalues');
  if (!withValues) return [count, (picked) => picked.map(({ name }) => name)];
  return [count, (picked) => ({ type: 'pairs', entries: picked.map(({ name, value }) => [name, value] as const) })];
}

function* random(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [count, toReply] = randomQuery(args);
  return toReply(yield* randomFields(context, arg(args, 0), 'hash', count));
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'hset',
    arity: -4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value [field value ...]',
    summary: 'Sets fields of a hash, and returns the number of new ones',
    elements: pairsOf('hset', 'sum'),
    isDirect: true,
    handler: ({ keyspace }, args) => change(keyspace, args, { type: 'set', fields: parseFields('hset', args) }).count,
  },
  {
    name: 'hmset',
    arity: -4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value [field value ...]',
    summary: 'Like HSET, but replies OK',
    elements: pairsOf('hmset', 'last'),
    isDirect: true,
    handler: ({ keyspace }, args) => {
      change(keyspace, args, { type: 'set', fields: parseFields('hmset', args) });
      return OK;
    },
  },
  {
    name: 'hsetnx',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value',
    summary: 'Sets a field if it does not exist',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      change(keyspace, args, { type: 'set', fields: parseFields('hsetnx', args), onlyNew: true }).count,
  },
  {
    name: 'hget',
    arity: 3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field',
    summary: 'Returns the value of a field',
    isDirect: true,
    handler: ({ keyspace }, args) => fieldValue(keyspace, args),
  },
  {
    name: 'hmget',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field [field ...]',
    summary: 'Returns the values of several fields atomically',
    isDirect: true,
    handler: ({ keyspace }, args) => fieldValues(keyspace, arg(args, 0), args.slice(1)),
  },
  {
    name: 'hgetall',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all fields and values',
    isDirect: true,
    handler: listAllHandler('hash', 'both'),
  },
  {
    name: 'hkeys',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all field names',
    isDirect: true,
    handler: listAllHandler('hash', 'names'),
  },
  {
    name: 'hvals',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all values',
    isDirect: true,
    handler: listAllHandler('hash', 'values'),
  },
  {
    name: 'hdel',
    arity: -3,
    flags: ['write', 'fast'],
    since: '2.0.0',
    usage: 'key field [field ...]',
    summary: 'Deletes fields, and returns how many existed; an empty hash is deleted',
    elements: COUNTED_ELEMENTS,
    isDirect: true,
    handler: ({ keyspace }, args) => change(keyspace, args, { type: 'remove', names: args.slice(1) }).count,
  },
  {
    name: 'hexists',
    arity: 3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field',
    summary: 'Checks whether a field exists',
    isDirect: true,
    handler: ({ keyspace }, args) => (fieldValue(keyspace, args) === null ? 0 : 1),
  },
  {
    name: 'hlen',
    arity: 2,
    flags: READ,
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns the number of fields',
    isDirect: true,
    handler: fieldCountHandler('hash'),
  },
  {
    name: 'hstrlen',
    arity: 3,
    flags: READ,
    since: '3.2.0',
    usage: 'key field',
    summary: "Returns the length of a field's value in bytes",
    isDirect: true,
    handler: ({ keyspace }, args) => fieldValue(keyspace, args)?.length ?? 0,
  },
  {
    name: 'hscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
    summary: 'Iterates over the fields; a field that exists throughout the scan is returned once',
    isDirect: true,
    handler: scanHandler('hash', ({ name, value }) => [[name, value]]),
  },
  {
    name: 'hincrby',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field increment',
    summary: 'Increments an integer field',
    isDirect: true,
    handler: increment,
  },
  {
    name: 'hincrbyfloat',
    arity: 4,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key field increment',
    summary: 'Increments a decimal field',
    isDirect: true,
    handler: incrByFloat,
  },
  {
    name: 'hrandfield',
    arity: -2,
    flags: ['readonly'],
    since: '6.2.0',
    usage: 'key [count [WITHVALUES]]',
    summary: 'Returns random fields; a negative count allows repetitions',
    handler: random,
  },
];

export const HASH_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('hash', row));
