/** Implements the hash commands. Each has a single key, so all of them can be part of a transaction. */
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { isForNoNumber } from '../../store/commands/increment.js';
import { type Field, fieldsIn as decodeFields } from '../../store/hashes/fields.js';
import { valuesIn } from '../../store/hashes/hash-answers.js';
import { parseDecimal } from '../../store/number-values.js';
import type { HashChange } from '../../store/requests.js';
import { arg, CommandError, int64, randomCount, wrongType, type Command, type CommandFlag } from '../exec/command.js';
import { handlerCommand, runHandler } from '../collections/collection-command.js';
import { pickedAmong, randomFields } from '../collections/random-fields.js';
import { scanFields } from '../collections/scan-fields.js';
import { finished } from '../exec/pacing.js';
import { ask, type CommandHandler, type Plan } from '../exec/plan.js';
import { executePlan, toCommand, type CommandRow } from '../exec/planned-command.js';
import type { KvAnswer } from '../../service/ask.js';
import { type FieldPart, repliedFields } from '../resp/large-replies.js';
import { OK, type Reply } from '../resp/replies.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

/** Parses the field-value pairs after the key. */
function fieldsIn(command: string, args: readonly Buffer[]): Field[] {
  if (args.length % 2 === 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  const fields: Field[] = [];
  for (let i = 1; i < args.length; i += 2) fields.push({ name: arg(args, i), value: arg(args, i + 1) });
  return fields;
}

type Changed = (answer: { readonly count: number; readonly value: Uint8Array | null }) => Reply;

const change = (args: readonly Buffer[], what: HashChange, toReply: Changed, refused?: Plan['refused']): Plan =>
  ask({ type: 'change-hash', key: arg(args, 0), change: what }, toReply, refused);

const countOf: Changed = ({ count }) => count;

/** Reads the values of some fields, with null for missing ones. */
function getFields(args: readonly Buffer[], toReply: (values: readonly (Uint8Array | null)[]) => Reply): Plan {
  const names = args.slice(1);
  const hash = { type: 'fields', names } as const;
  return ask({ type: 'get', key: arg(args, 0), hash }, ({ value }) => toReply(valuesIn(value, names.length)));
}

const getField = (args: readonly Buffer[], toReply: (value: Uint8Array | null) => Reply): Plan =>
  getFields(args, ([value = null]) => toReply(value));

const getAll = (args: readonly Buffer[], toReply: (fields: readonly Field[]) => Reply): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'all' } }, ({ value }) =>
    toReply(decodeFields(value ?? EMPTY_BYTES)),
  );

/** Replies with `part` of all fields. `toReply` builds the same reply from decoded fields. */
const listAll = (args: readonly Buffer[], part: FieldPart, toReply: (fields: readonly Field[]) => Reply): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'all' }, pin: true }, (answer: KvAnswer) => {
    const value = answer.type === 'pinned' || answer.type === 'get' ? answer.value : null;
    return repliedFields(value ?? EMPTY_BYTES, part, (fields) => toReply(decodeFields(fields)));
  });

function increment(args: readonly Buffer[]): Plan {
  const what = { type: 'increment', name: arg(args, 1), delta: int64(arg(args, 2)) } as const;
  const toReply: Changed = ({ value }) => BigInt(toLatin1(value ?? EMPTY_BYTES));
  return change(args, what, toReply, refusedFor('an integer', 'increment or decrement would overflow'));
}

function addDecimal(args: readonly Buffer[]): Plan {
  const delta = arg(args, 2).toString('latin1');
  if (/^[+-]?inf(inity)?$/i.test(delta)) throw new CommandError('ERR value is NaN or Infinity');
  if (parseDecimal(delta) === undefined) throw new CommandError('ERR value is not a valid float');
  const refused = refusedFor('a float', 'increment would produce NaN or Infinity');
  return change(args, { type: 'add', name: arg(args, 1), delta }, ({ value }) => value, refused);
}

function refusedFor(kind: string, tooLarge: string): Plan['refused'] {
  return (error) => {
    if (error.code !== 'INVALID_ARGUMENT') return undefined;
    const told = isForNoNumber(error.message) ? `hash value is not ${kind}` : tooLarge;
    return new CommandError(`ERR ${told}`, { cause: error });
  };
}

/** Returns how many fields are requested, and the function that builds the reply. */
function randomQuery(args: readonly Buffer[]): readonly [count: number, toReply: (picked: readonly Field[]) => Reply] {
  if (args.length === 1) return [1, ([field]) => field?.name ?? null];
  const { count, withValues } = randomCount(args, 'withvalues');
  if (!withValues) return [count, (picked) => picked.map(({ name }) => name)];
  return [count, (picked) => ({ type: 'pairs', entries: picked.map(({ name, value }) => [name, value] as const) })];
}

function* random(args: readonly Buffer[]): CommandHandler {
  const [count, toReply] = randomQuery(args);
  return toReply(yield* randomFields(arg(args, 0), 'hash', count));
}

/** Picks from all fields, using only requests that nodes of release 0.2.0 support. */
function randomOfAll(args: readonly Buffer[]): Plan {
  const [count, toReply] = randomQuery(args);
  return getAll(args, (fields) => toReply(finished(pickedAmong([...fields], count))));
}

const length = (args: readonly Buffer[]): Plan =>
  ask({ type: 'inspect', key: arg(args, 0) }, ({ found, fieldCount, of = 'hash' }) => {
    if (found && (fieldCount === undefined || of !== 'hash')) throw wrongType();
    return fieldCount ?? 0;
  });

const ROWS: readonly CommandRow[] = [
  {
    name: 'hset',
    arity: -4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value [field value ...]',
    summary: 'Sets fields of a hash atomically, and returns the number of new ones',
    plan: (args) => change(args, { type: 'set', fields: fieldsIn('hset', args) }, countOf),
  },
  {
    name: 'hmset',
    arity: -4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value [field value ...]',
    summary: 'Like HSET, but replies OK',
    plan: (args) => change(args, { type: 'set', fields: fieldsIn('hmset', args) }, () => OK),
  },
  {
    name: 'hsetnx',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field value',
    summary: 'Sets a field if it does not exist',
    plan: (args) => change(args, { type: 'set', fields: fieldsIn('hsetnx', args), onlyNew: true }, countOf),
  },
  {
    name: 'hget',
    arity: 3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field',
    summary: 'Returns the value of a field',
    plan: (args) => getField(args, (value) => value),
  },
  {
    name: 'hmget',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field [field ...]',
    summary: 'Returns the values of several fields atomically',
    plan: (args) => getFields(args, (values) => values),
  },
  {
    name: 'hgetall',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all fields and values',
    plan: (args) =>
      listAll(args, 'both', (fields) => ({
        type: 'map',
        entries: fields.map(({ name, value }) => [name, value] as const),
      })),
  },
  {
    name: 'hkeys',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all field names',
    plan: (args) => listAll(args, 'names', (fields) => fields.map(({ name }) => name)),
  },
  {
    name: 'hvals',
    arity: 2,
    flags: ['readonly'],
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns all values',
    plan: (args) => listAll(args, 'values', (fields) => fields.map(({ value }) => value)),
  },
  {
    name: 'hdel',
    arity: -3,
    flags: ['write', 'fast'],
    since: '2.0.0',
    usage: 'key field [field ...]',
    summary: 'Deletes fields, and returns how many existed; an empty hash is deleted',
    plan: (args) => change(args, { type: 'remove', names: args.slice(1) }, countOf),
  },
  {
    name: 'hexists',
    arity: 3,
    flags: READ,
    since: '2.0.0',
    usage: 'key field',
    summary: 'Checks whether a field exists',
    plan: (args) => getField(args, (value) => (value === null ? 0 : 1)),
  },
  {
    name: 'hlen',
    arity: 2,
    flags: READ,
    since: '2.0.0',
    usage: 'key',
    summary: 'Returns the number of fields',
    plan: length,
  },
  {
    name: 'hstrlen',
    arity: 3,
    flags: READ,
    since: '3.2.0',
    usage: 'key field',
    summary: "Returns the length of a field's value in bytes",
    plan: (args) => getField(args, (value) => value?.length ?? 0),
  },
  {
    name: 'hscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
    summary: 'Iterates over the fields; a field that exists throughout the scan is returned once',
    plan: (args) => scanFields(args, 'hash', ({ name, value }) => [name, value]),
  },
  {
    name: 'hincrby',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key field increment',
    summary: 'Increments an integer field',
    plan: increment,
  },
  {
    name: 'hincrbyfloat',
    arity: 4,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key field increment',
    summary: 'Increments a decimal field',
    plan: addDecimal,
  },
];

const RANDOM_FIELD: Command = handlerCommand('hash', {
  name: 'hrandfield',
  arity: -2,
  flags: ['readonly'],
  since: '6.2.0',
  usage: 'key [count [WITHVALUES]]',
  summary: 'Returns random fields; a negative count allows repetitions',
  handler: random,
  run: (client, args) =>
    client.node.service.hasDatabases
      ? runHandler(client, RANDOM_FIELD, args)
      : executePlan(client.requests, randomOfAll(args)),
});

export const HASH_COMMANDS: readonly Command[] = [...ROWS.map((row) => toCommand('hash', row)), RANDOM_FIELD];
