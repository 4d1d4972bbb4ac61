/** Implements the string commands. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { forEachPaced, type Paced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import type { Keyspace, RequestOfType } from '../../../core/store/keyspace.js';
import { hexToDecimal, parseDecimal } from '../../../protocol/number-values.js';
import { isNotNumberError } from '../../../core/store/operations/increment.js';
import { checkKey } from '../../../protocol/request-checks.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, replacement } from '../../../protocol/requests.js';
import type { KvAnswer } from '../../../service/ask.js';
import { countLookup, isHit, type LookupCounter } from '../../../service/reports/activity/lookups.js';
import type { RedisClient } from '../../client/redis-client.js';
import {
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  type FastPath,
  int64,
  integer,
  tryParseSmallInt,
  syntaxError,
  toCommand,
  unlessWrongType,
  word,
  wrongType,
} from '../../definition/command.js';
import { runHandler } from '../../exec/run-command.js';
import type { RequestSender } from '../../requests/direct-command.js';
import { mustCopy, joined, stringReply } from '../../resp/large-replies.js';
import { isList, isPinned, OK, type PinnedReply, type Reply } from '../../resp/replies.js';
import { type CommandContext, type Handler, mapRequests } from '../../spec/handler.js';
import { compareAndSet, comparisonIndex, optionsBesideComparison } from './conditional-commands.js';
import { lifetimeOf, NO_OPTIONS, setOptions, TIME_OPTIONS } from './set-options.js';
import { maxStringBytes } from './string-access.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

/** A large value is pinned and sent without copying. */
const get: Handler = ({ keyspace }, args) => getReply(keyspace.ask({ type: 'get', key: arg(args, 0), pin: true }));

function getReply(answer: KvAnswer): Reply {
  return answer.type === 'pinned' ? stringReply(answer.value) : valueOf(answer);
}

function valueOf(answer: KvAnswer): null | Uint8Array | PinnedReply {
  if (answer.type === 'pinned') return { type: 'pinned', value: answer.value };
  return answer.type === 'get' ? answer.value : null;
}

function plainSet(key: Uint8Array, value: Uint8Array): Extract<KeyRequest, { type: 'set' }> {
  return { type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
}

function setRequest(args: readonly Buffer[]): RequestOfType<'set'> {
  const { lifetime, condition, returnOld } = args.length === 2 ? NO_OPTIONS : setOptions(args, 2, 'set');
  return { type: 'set', key: arg(args, 0), value: arg(args, 1), lifetime, condition, returnOld };
}

const okIfApplied = (answer: KvAnswer): Reply => (answer.type === 'set' && answer.applied ? OK : null);

const set: Handler = ({ keyspace }, args) => {
  const request = setRequest(args);
  const answer = keyspace.ask(request);
  return request.returnOld ? answer.old : okIfApplied(answer);
};

const FAST_SET: FastPath = {
  requestOf(args) {
    const request = setRequest(args);
    return request.returnOld ? undefined : request;
  },
  replyTo: okIfApplied,
};

/** Builds SETEX or PSETEX. */
function setWith(option: string, command: string): { readonly handler: Handler; readonly fastPath: FastPath } {
  const requestOf = (args: readonly Buffer[]): RequestOfType<'set'> =>
    replacement(arg(args, 0), arg(args, 2), lifetimeOf(option, arg(args, 1), command), undefined);
  return {
    handler: ({ keyspace }, args) => okIfApplied(keyspace.ask(requestOf(args))),
    fastPath: { requestOf, replyTo: okIfApplied },
  };
}

const NOT_AN_INTEGER_ERROR = 'ERR value is not an integer or out of range';
const OVERFLOW_ERROR = 'ERR increment or decrement would overflow';
const NOT_A_FLOAT_ERROR = 'ERR value is not a valid float';
const NOT_FINITE = 'ERR increment would produce NaN or Infinity';

function increment(keyspace: Keyspace, key: Buffer, delta: bigint): Reply {
  try {
    return keyspace.ask({ type: 'increment', key, delta }).value;
  } catch (error) {
    throw arithmeticError(error, NOT_AN_INTEGER_ERROR, OVERFLOW_ERROR);
  }
}

/** Converts the store's refusal of an increment into Redis's error. Any other error is returned unchanged. */
export function arithmeticError(error: unknown, notNumeric: string, tooLarge: string): unknown {
  if (!(error instanceof DcacheError) || error.code !== 'INVALID_ARGUMENT') return error;
  return new CommandError(isNotNumberError(error.message) ? notNumeric : tooLarge, { cause: error });
}

const incrByFloat: Handler = ({ keyspace }, args) => {
  const delta = hexToDecimal(arg(args, 1).toString('latin1'));
  if (/^[+-]?inf(inity)?$/i.test(delta)) throw new CommandError(NOT_FINITE);
  if (parseDecimal(delta) === undefined) throw new CommandError(NOT_A_FLOAT_ERROR);
  try {
    return keyspace.ask({ type: 'add', key: arg(args, 0), delta }).value;
  } catch (error) {
    throw arithmeticError(error, NOT_A_FLOAT_ERROR, NOT_FINITE);
  }
};

const getEx: Handler = (context, args) => {
  if (args.length === 1) return get(context, args);
  const option = word(args, 1);
  const isTime = TIME_OPTIONS.has(option);
  if (args.length !== (isTime ? 3 : 2) || !(isTime || option === 'persist')) throw syntaxError();
  const lifetime = isTime ? lifetimeOf(option, arg(args, 2), 'getex') : NO_EXPIRY;
  return context.keyspace.ask({ type: 'expire', key: arg(args, 0), lifetime, returnValue: true }).value ?? null;
};

const getRange: Handler = ({ keyspace }, args) => {
  const offsetAt = (index: number): number =>
    Math.min(Math.max(integer(arg(args, index)), -Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
  const range = { first: offsetAt(1), last: offsetAt(2) };
  return keyspace.ask({ type: 'get', key: arg(args, 0), range }).value ?? EMPTY_BYTES;
};

const setRange: Handler = (context, args) => {
  const [key, offset, value] = [arg(args, 0), integer(arg(args, 1)), arg(args, 2)];
  if (offset < 0) throw new CommandError('ERR offset is out of range');
  if (offset + value.length > maxStringBytes(context)) {
    if (value.length === 0) return strlen(context, args);
    throw new CommandError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  }
  return context.keyspace.ask({ type: 'overwrite', key, offset, value }).valueBytes;
};

const strlen: Handler = ({ keyspace }, args) => {
  const { valueBytes, fieldCount, as } = keyspace.ask({ type: 'inspect', key: arg(args, 0), isUse: true });
  if ((fieldCount ?? as) !== undefined) throw wrongType();
  return valueBytes;
};

const getMany: Handler = (context, keys) => {
  const read = (key: Buffer): Reply => unlessWrongType(() => context.keyspace.ask({ type: 'get', key }).value);
  return context.isStaged === true ? mapRequests(context, keys, read) : keys.map(read);
};

/** Reads a string. Returns null if the key does not exist or has another type. */
async function stringOf(
  sender: RequestSender,
  key: Buffer,
  counter: LookupCounter,
): Promise<ReturnType<typeof valueOf>> {
  const outcome = await sender.execute({ type: 'get', key, pin: true }).catch(asDcacheError);
  countLookup(counter, isHit(outcome));
  if (!(outcome instanceof DcacheError)) return valueOf(outcome);
  if (outcome.code === 'WRONG_TYPE') return null;
  throw outcome;
}

/** Runs an MGET of one key like a GET, which pins a large value. */
async function getOne(
  sender: RequestSender,
  _: Command,
  keys: readonly Buffer[],
  counter: LookupCounter,
): Promise<Reply> {
  return [await stringOf(sender, arg(keys, 0), counter)];
}

/**
 * Copies the large values among the replies that cannot be sent in place, a piece at a time and within the working
 * memory.
 */
async function withCopies({ memory }: RedisClient, replies: Reply): Promise<Reply> {
  if (!isList(replies)) return replies;
  const pinned = replies.filter(isPinned);
  const copied = pinned.filter(({ value }) => mustCopy(value));
  if (copied.length === 0) return replies;
  const bytes = copied.reduce((sum, { value }) => sum + value.bytes, 0);
  // A value from another node holds a claim of a later stage, so its request must not wait (I68 b).
  return memory.forReply(bytes, copied.length === pinned.length, async () => {
    const plain: Reply[] = [];
    for (const reply of replies)
      plain.push(isPinned(reply) && mustCopy(reply.value) ? await inSlices(joined(reply.value)) : reply);
    return plain;
  });
}

function checkPairs(command: string, args: readonly Buffer[]): void {
  if (args.length % 2 !== 0) throw new CommandError(`ERR wrong number of arguments for '${command}' command`);
  // A bad key refuses the whole command, before any other is set.
  for (let i = 0; i < args.length; i += 2) checkKey(arg(args, i));
}

function setsOf(command: string, args: readonly Buffer[]): Extract<KeyRequest, { type: 'set' }>[] {
  checkPairs(command, args);
  return Array.from({ length: args.length / 2 }, (_, i) => plainSet(arg(args, 2 * i), arg(args, 2 * i + 1)));
}

function* setAllWhereMissing({ keyspace, notify }: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  checkPairs('msetnx', args);
  let found = 0;
  yield* forEachPaced(
    args.keys(),
    (i) => i % 2 === 0 && keyspace.ask({ type: 'inspect', key: arg(args, i) }).found && found++,
  );
  if (found > 0) return 0;
  yield* forEachPaced(args.keys(), (i) => {
    if (i % 2 !== 0) return;
    keyspace.ask(plainSet(arg(args, i), arg(args, i + 1)));
    notify('$', 'set', arg(args, i));
  });
  return 1;
}

const MGET: Command = toCommand('string', {
  name: 'mget',
  arity: -2,
  flags: READ,
  keys: ALL_KEYS,
  since: '1.0.0',
  usage: 'key [key ...]',
  summary: 'Returns the values of several keys',
  run: async (client, keys) => withCopies(client, await runHandler(client, MGET, keys, { runDirect: getOne })),
  isDirect: true,
  handler: getMany,
});

const MSETNX: Command = toCommand('string', {
  name: 'msetnx',
  arity: -3,
  flags: WRITE,
  keys: [1, -1, 2],
  since: '1.0.1',
  usage: 'key value [key value ...]',
  summary: 'Sets several keys if none of them exists',
  handler: setAllWhereMissing,
});

const SET_SPEC: CommandRow = {
  name: 'set',
  arity: -3,
  flags: WRITE,
  since: '1.0.0',
  usage:
    'key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]',
  summary: 'Sets the value of a key, and optionally its TTL',
};

const COMPARE_AND_SET = toCommand('string', {
  ...SET_SPEC,
  lookups: (args) => (optionsBesideComparison(args).returnOld ? 'first' : 'none'),
  handler: compareAndSet,
});

function variantOfSet(words: readonly Buffer[]): Command | undefined {
  return comparisonIndex(words, 3) < 0 ? undefined : COMPARE_AND_SET;
}

const SETRANGE_SPEC: CommandRow = {
  name: 'setrange',
  arity: 4,
  flags: ['write', 'denyoom'],
  since: '2.2.0',
  usage: 'key offset value',
  summary: 'Overwrites part of a value',
};

/** A write beyond the largest value runs on an overlay, because it may have to extend the string in several steps. */
const SETRANGE_LARGE = toCommand('string', {
  ...SETRANGE_SPEC,
  handler(context, args) {
    const reply = setRange(context, args);
    context.notify('$', 'setrange', arg(args, 0));
    return reply;
  },
});

const ROWS: readonly CommandRow[] = [
  {
    name: 'get',
    arity: 2,
    flags: READ,
    since: '1.0.0',
    usage: 'key',
    summary: 'Returns the value of a key',
    isDirect: true,
    handler: get,
    fastPath: {
      requestOf: (args) => ({ type: 'get', key: arg(args, 0), pin: true, ifLarge: 'describe' }),
      replyTo: getReply,
    },
  },
  {
    ...SET_SPEC,
    variantFor: variantOfSet,
    isDirect: true,
    handler: set,
    fastPath: FAST_SET,
  },
  {
    name: 'setnx',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key value',
    summary: 'Sets a key if it does not exist',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      Number(keyspace.ask({ ...plainSet(arg(args, 0), arg(args, 1)), condition: { type: 'absent' } }).applied),
  },
  {
    name: 'setex',
    arity: 4,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key seconds value',
    summary: 'Sets a key with a TTL in seconds',
    isDirect: true,
    ...setWith('ex', 'setex'),
  },
  {
    name: 'psetex',
    arity: 4,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key milliseconds value',
    summary: 'Sets a key with a TTL in milliseconds',
    isDirect: true,
    ...setWith('px', 'psetex'),
  },
  {
    name: 'getset',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key value',
    summary: 'Sets a key, and returns its previous value',
    isDirect: true,
    handler: ({ keyspace }, args) => keyspace.ask({ ...plainSet(arg(args, 0), arg(args, 1)), returnOld: true }).old,
  },
  {
    name: 'getdel',
    arity: 2,
    flags: ['write', 'fast'],
    since: '6.2.0',
    usage: 'key',
    summary: 'Deletes a key, and returns its value',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      keyspace.ask({ type: 'delete', key: arg(args, 0), condition: ALWAYS, returnOld: true }).old ?? null,
  },
  {
    name: 'getex',
    arity: -2,
    flags: ['write', 'fast'],
    since: '6.2.0',
    usage: 'key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]',
    summary: 'Returns the value of a key, and changes its TTL',
    isDirect: true,
    handler: getEx,
  },
  MGET,
  {
    name: 'mset',
    arity: -3,
    flags: WRITE,
    keys: [1, -1, 2],
    since: '1.0.1',
    usage: 'key value [key value ...]',
    summary: 'Sets several keys',
    isDirect: true,
    handler: ({ keyspace }, args) => {
      for (const request of setsOf('mset', args)) keyspace.ask(request);
      return OK;
    },
  },
  MSETNX,
  {
    name: 'incr',
    arity: 2,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key',
    summary: 'Increments an integer by 1',
    isDirect: true,
    handler: ({ keyspace }, args) => increment(keyspace, arg(args, 0), 1n),
  },
  {
    name: 'decr',
    arity: 2,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key',
    summary: 'Decrements an integer by 1',
    isDirect: true,
    handler: ({ keyspace }, args) => increment(keyspace, arg(args, 0), -1n),
  },
  {
    name: 'incrby',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key increment',
    summary: 'Increments an integer',
    isDirect: true,
    handler: ({ keyspace }, args) => increment(keyspace, arg(args, 0), int64(arg(args, 1))),
  },
  {
    name: 'decrby',
    arity: 3,
    flags: WRITE,
    since: '1.0.0',
    usage: 'key decrement',
    summary: 'Decrements an integer',
    isDirect: true,
    handler: ({ keyspace }, args) => {
      const delta = int64(arg(args, 1));
      if (delta === -(2n ** 63n)) throw new CommandError('ERR decrement would overflow');
      return increment(keyspace, arg(args, 0), -delta);
    },
  },
  {
    name: 'incrbyfloat',
    arity: 3,
    flags: WRITE,
    since: '2.6.0',
    usage: 'key increment',
    summary: 'Increments a decimal number',
    isDirect: true,
    handler: incrByFloat,
  },
  {
    name: 'append',
    arity: 3,
    flags: WRITE,
    since: '2.0.0',
    usage: 'key value',
    summary: 'Appends bytes to a value',
    isDirect: true,
    handler: ({ keyspace }, args) =>
      keyspace.ask({ type: 'append', key: arg(args, 0), value: arg(args, 1) }).valueBytes,
  },
  {
    name: 'strlen',
    arity: 2,
    flags: READ,
    since: '2.2.0',
    usage: 'key',
    summary: 'Returns the length of a value in bytes',
    isDirect: true,
    handler: strlen,
  },
  {
    name: 'getrange',
    arity: 4,
    flags: ['readonly'],
    since: '2.4.0',
    usage: 'key start end',
    summary: 'Returns an inclusive byte range of a value',
    isDirect: true,
    handler: getRange,
  },
  {
    name: 'substr',
    arity: 4,
    flags: ['readonly'],
    since: '1.0.0',
    usage: 'key start end',
    summary: 'Old name of GETRANGE',
    isDirect: true,
    handler: getRange,
  },
  {
    ...SETRANGE_SPEC,
    variantFor: (words) => {
      const [offset = 0, length = 0] = [tryParseSmallInt(words[2] ?? EMPTY_BYTES), words[3]?.length];
      return length > 0 && offset + length > LIMITS.maxAssembledBytes ? SETRANGE_LARGE : undefined;
    },
    isDirect: true,
    handler: setRange,
  },
];

export const STRING_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('string', row));
