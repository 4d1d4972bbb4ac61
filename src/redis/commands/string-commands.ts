/** Implements the string commands. */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { KvAnswer } from '../../service/ask.js';
import { isForNoNumber } from '../../store/commands/increment.js';
import { parseDecimal } from '../../store/number-values.js';
import { ALWAYS, checkKey, FOREVER, type Condition, type KeyRequest, type Lifetime } from '../../store/requests.js';
import {
  ALL_KEYS,
  arg,
  CommandError,
  crossSlot,
  endOf,
  int64,
  integer,
  lifetimeAfter,
  MAX_INT64,
  syntaxError,
  word,
  wrongType,
  type Command,
  type CommandFlag,
} from '../exec/command.js';
import { forEachKey } from '../exec/multi-key.js';
import { ask, asked, askEach, type CommandHandler, type Plan } from '../exec/plan.js';
import { toCommand, type CommandRow } from '../exec/planned-command.js';
import type { RedisClient } from '../server/redis-client.js';
import { OK, releaseRedisReply, type Reply } from '../resp/replies.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

const TIMES = new Set(['ex', 'px', 'exat', 'pxat']);

/**
 * @param option One of ex, px, exat and pxat.
 * @throws CommandError if the time is invalid.
 */
function lifetimeOf(option: string, value: Buffer, command: string): Lifetime {
  const given = int64(value);
  const ms = option.startsWith('ex') ? given * 1000n : given;
  const isAbsolute = option.endsWith('at');
  const most = MAX_INT64 - (isAbsolute ? 0n : BigInt(Date.now()));
  if (given <= 0n || ms > most) throw new CommandError(`ERR invalid expire time in '${command}' command`);
  return isAbsolute ? { type: 'until', atMs: endOf(ms) } : lifetimeAfter(ms);
}

/** Plans a GET. A large value is pinned and sent without copying. */
const planGet = (args: readonly Buffer[]): Plan => ask({ type: 'get', key: arg(args, 0), pin: true }, valueOf);

function valueOf(answer: KvAnswer): null | Uint8Array | Extract<Reply, { readonly type: 'pinned' }> {
  if (answer.type === 'pinned') return { type: 'pinned', value: answer.value };
  return answer.type === 'get' ? answer.value : null;
}

function plainSet(key: Uint8Array, value: Uint8Array): Extract<KeyRequest, { type: 'set' }> {
  return { type: 'set', key, value, lifetime: FOREVER, condition: ALWAYS, returnOld: false };
}

function setOptions(args: readonly Buffer[]): { lifetime: Lifetime; condition: Condition; returnOld: boolean } {
  const options: ReturnType<typeof setOptions> = { lifetime: FOREVER, condition: ALWAYS, returnOld: false };
  let hasLifetime = false;
  for (let i = 2; i < args.length; i++) {
    const option = word(args, i);
    const isLifetime = option === 'keepttl' || TIMES.has(option);
    const isCondition = option === 'nx' || option === 'xx';
    if ((isLifetime && hasLifetime) || (isCondition && options.condition !== ALWAYS)) throw syntaxError();
    if (isLifetime) {
      hasLifetime = true;
      options.lifetime = option === 'keepttl' ? { type: 'keep' } : lifetimeOf(option, arg(args, ++i), 'set');
    } else if (isCondition) options.condition = { type: option === 'nx' ? 'absent' : 'present' };
    else if (option === 'get') options.returnOld = true;
    else throw syntaxError();
  }
  return options;
}

const ok = (): Reply => OK;

function planSet(args: readonly Buffer[]): Plan {
  if (args.length === 2) return ask(plainSet(arg(args, 0), arg(args, 1)), ok);
  const options = setOptions(args);
  return ask({ ...plainSet(arg(args, 0), arg(args, 1)), ...options }, ({ applied, old }) => {
    if (options.returnOld) return old;
    return applied ? OK : null;
  });
}

/** Plans SETEX or PSETEX. */
function setWith(option: string, command: string) {
  return (args: readonly Buffer[]): Plan => {
    const lifetime = lifetimeOf(option, arg(args, 1), command);
    return ask({ ...plainSet(arg(args, 0), arg(args, 2)), lifetime }, ok);
  };
}

function increment(key: Buffer, delta: bigint): Plan {
  return ask({ type: 'increment', key, delta }, ({ value }) => value, refusedFor(NO_INTEGER, TOO_FAR));
}

const NO_INTEGER = 'ERR value is not an integer or out of range';
const TOO_FAR = 'ERR increment or decrement would overflow';
const NO_FLOAT = 'ERR value is not a valid float';
const NOT_FINITE = 'ERR increment would produce NaN or Infinity';

function refusedFor(noNumber: string, tooLarge: string): Plan['refused'] {
  return (error) => {
    if (error.code !== 'INVALID_ARGUMENT') return undefined;
    return new CommandError(isForNoNumber(error.message) ? noNumber : tooLarge, { cause: error });
  };
}

function addDecimal(args: readonly Buffer[]): Plan {
  const delta = arg(args, 1).toString('latin1');
  if (/^[+-]?inf(inity)?$/i.test(delta)) throw new CommandError(NOT_FINITE);
  if (parseDecimal(delta) === undefined) throw new CommandError(NO_FLOAT);
  const toReply = ({ value }: { value: string }): Reply => value;
  return ask({ type: 'add', key: arg(args, 0), delta }, toReply, refusedFor(NO_FLOAT, NOT_FINITE));
}

function getEx(args: readonly Buffer[]): Plan {
  if (args.length === 1) return planGet(args);
  const option = word(args, 1);
  const isTime = TIMES.has(option);
  if (args.length !== (isTime ? 3 : 2) || !(isTime || option === 'persist')) throw syntaxError();
  const lifetime = isTime ? lifetimeOf(option, arg(args, 2), 'getex') : FOREVER;
  return ask({ type: 'expire', key: arg(args, 0), lifetime, returnValue: true }, ({ value }) => value ?? null);
}

function getRange(args: readonly Buffer[]): Plan {
  const placeAt = (index: number): number =>
    Math.min(Math.max(integer(arg(args, index)), -Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
  const range = { first: placeAt(1), last: placeAt(2) };
  return ask({ type: 'get', key: arg(args, 0), range }, ({ value }) => value ?? EMPTY_BYTES);
}

function setRange(args: readonly Buffer[]): Plan {
  const [key, offset, value] = [arg(args, 0), integer(arg(args, 1)), arg(args, 2)];
  if (offset < 0) throw new CommandError('ERR offset is out of range');
  if (offset + value.length > LIMITS.maxValueBytes) {
    if (value.length === 0) return strlen(args);
    throw new CommandError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  }
  return ask({ type: 'overwrite', key, offset, value }, ({ valueBytes }) => valueBytes);
}

const strlen = (args: readonly Buffer[]): Plan =>
  ask({ type: 'inspect', key: arg(args, 0) }, ({ valueBytes, fieldCount }) => {
    if (fieldCount !== undefined) throw wrongType();
    return valueBytes;
  });

/** Reads a string. Returns null if the key does not exist or holds a collection. */
async function stringOf(client: RedisClient, key: Buffer): Promise<ReturnType<typeof valueOf>> {
  try {
    return valueOf(await client.requests.execute({ type: 'get', key, pin: true }));
  } catch (error) {
    if (asDcacheError(error).code === 'WRONG_TYPE') return null;
    throw error;
  }
}

/**
 * Implements MGET. The total reply size is bounded, since a request of a few MB can name a large value a million times.
 */
function mget(client: RedisClient, keys: readonly Buffer[]): Promise<Reply> {
  const most = LIMITS.maxRedisValuesReplyBytes;
  let bytes = 0;
  const getOne = async (key: Buffer): Promise<ReturnType<typeof valueOf>> => {
    const value = bytes > most ? null : await stringOf(client, key);
    if (value !== null) bytes += value instanceof Uint8Array ? value.length : value.value.bytes;
    if (bytes <= most) return value;
    releaseRedisReply(value);
    throw new CommandError(`ERR the values exceed ${most} bytes; request fewer keys at a time`);
  };
  return forEachKey(keys, getOne, releaseRedisReply);
}

function setsOf(command: string, args: readonly Buffer[]): Extract<KeyRequest, { type: 'set' }>[] {
  if (args.length % 2 !== 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  // A bad key refuses the whole command, before any other is set.
  for (let i = 0; i < args.length; i += 2) checkKey(arg(args, i));
  return Array.from({ length: args.length / 2 }, (_, i) => plainSet(arg(args, 2 * i), arg(args, 2 * i + 1)));
}

function* setAllWhereMissing(args: readonly Buffer[]): CommandHandler {
  const sets = setsOf('msetnx', args);
  let found = 0;
  for (const { key } of sets) if ((yield* asked({ type: 'inspect', key })).found) found++;
  if (found > 0) return 0;
  for (const set of sets) yield* asked(set);
  return 1;
}

/** Implements MSETNX. It is atomic, so its keys must be in the same hash slot. */
async function setAllIfAbsent(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const requests = setsOf('msetnx', args);
  const keys = requests.map(({ key }) => key);
  if (!client.node.service.areTogether(keys)) throw crossSlot(client.node.owners);
  const unchanged = keys.map((key) => ({ key, version: 0, expiresAtMs: null }));
  const transaction = { type: 'transaction', key: arg(args, 0), unchanged, requests } as const;
  // What follows on the connection may read any of the keys.
  const answer = await client.requests.alone((askNow) => askNow(transaction));
  return answer.type === 'transaction' && answer.replies !== null ? 1 : 0;
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'get',
    arity: 2,
    flags: READ,
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the value of a key',
    plan: planGet,
  },
  {
    name: 'set',
    arity: -3,
    flags: WRITE,
    since: '1.0.0',
    usage:
      'key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]',
    summary: 'Sets the value of a key, and optionally its TTL',
    plan: planSet,
  },
  {
    name: 'setnx',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key value',
    summary: 'Sets a key if it does not exist',
    plan: (args) =>
      ask({ ...plainSet(arg(args, 0), arg(args, 1)), condition: { type: 'absent' } }, ({ applied }) =>
        applied ? 1 : 0,
      ),
  },
  {
    name: 'setex',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key seconds value',
    summary: 'Sets a key with a TTL in seconds',
    plan: setWith('ex', 'setex'),
  },
  {
    name: 'psetex',
    arity: 4,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key milliseconds value',
    summary: 'Sets a key with a TTL in milliseconds',
    plan: setWith('px', 'psetex'),
  },
  {
    name: 'getset',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key value',
    summary: 'Sets a key, and returns its previous value',
    plan: (args) => ask({ ...plainSet(arg(args, 0), arg(args, 1)), returnOld: true }, ({ old }) => old),
  },
  {
    name: 'getdel',
    arity: 2,
    flags: ['write', 'fast'],
    since: '6.2.0',
    usage: 'key',
    summary: 'Deletes a key, and returns its value',
    plan: (args) =>
      ask({ type: 'delete', key: arg(args, 0), condition: ALWAYS, returnOld: true }, ({ old }) => old ?? null),
  },
  {
    name: 'getex',
    arity: -2,
    flags: ['write', 'fast'],
    since: '6.2.0',
    usage: 'key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]',
    summary: 'Returns the value of a key, and changes its TTL',
    plan: getEx,
  },
  {
    name: 'mget',
    arity: -2,
    flags: READ,
    keys: ALL_KEYS,
    since: '1.0.0',
    usage: 'key [key ...]',
    summary: 'Returns the values of several keys; not atomic across keys',
    run: mget,
    plan: (keys) => ({
      ...askEach<'get'>(
        keys.map((key) => ({ type: 'get', key })),
        (answers) => answers.map(({ value }) => value),
      ),
      passesHashes: true,
    }),
  },
  {
    name: 'mset',
    arity: -3,
    flags: WRITE,
    keys: [1, -1, 2],
    since: '1.0.1',
    usage: 'key value [key value ...]',
    summary: 'Sets several keys; not atomic across keys',
    plan: (args) => askEach(setsOf('mset', args), ok),
  },
  {
    name: 'msetnx',
    arity: -3,
    flags: WRITE,
    keys: [1, -1, 2],
    since: '1.0.1',
    usage: 'key value [key value ...]',
    summary: 'Sets several keys atomically if none of them exists; in ecc mode they must share a hash slot',
    run: setAllIfAbsent,
    handler: setAllWhereMissing,
  },
  {
    name: 'incr',
    arity: 2,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key',
    summary: 'Increments an integer by 1',
    plan: (args) => increment(arg(args, 0), 1n),
  },
  {
    name: 'decr',
    arity: 2,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key',
    summary: 'Decrements an integer by 1',
    plan: (args) => increment(arg(args, 0), -1n),
  },
  {
    name: 'incrby',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key increment',
    summary: 'Increments an integer',
    plan: (args) => increment(arg(args, 0), int64(arg(args, 1))),
  },
  {
    name: 'decrby',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key decrement',
    summary: 'Decrements an integer',
    plan: (args) => {
      const delta = int64(arg(args, 1));
      if (delta === -(2n ** 63n)) throw new CommandError('ERR decrement would overflow');
      return increment(arg(args, 0), -delta);
    },
  },
  {
    name: 'incrbyfloat',
    arity: 3,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key increment',
    summary: 'Increments a decimal number',
    plan: addDecimal,
  },
  {
    name: 'append',
    arity: 3,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key value',
    summary: 'Appends bytes to a value',
    plan: (args) => ask({ type: 'append', key: arg(args, 0), value: arg(args, 1) }, ({ valueBytes }) => valueBytes),
  },
  {
    name: 'strlen',
    arity: 2,
    flags: READ,
    since: '2.2.0',
    usage: 'key',
    summary: 'Returns the length of a value in bytes',
    plan: strlen,
  },
  {
    name: 'getrange',
    arity: 4,
    flags: ['readonly'],
    since: '2.4.0',
    usage: 'key start end',
    summary: 'Returns an inclusive byte range of a value',
    plan: getRange,
  },
  {
    name: 'substr',
    arity: 4,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'key start end',
    summary: 'Old name of GETRANGE',
    plan: getRange,
  },
  {
    name: 'setrange',
    arity: 4,
    flags: ['write', 'denyoom'],
    since: '2.2.0',
    usage: 'key offset value',
    summary: 'Overwrites part of a value',
    plan: setRange,
  },
];

export const STRING_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('string', row));
