/** Implements the string writes that depend on the current values: SET with a comparison, DELIFEQ, DELEX and MSETEX, and DIGEST for them. */
import { bytesEqual } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import type { RequestOfType } from '../../../core/store/keyspace.js';
import { checkKey } from '../../../protocol/request-checks.js';
import { ALWAYS } from '../../../protocol/requests.js';
import { eventsOf } from '../../../core/store/watch/key-events.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  integerAtLeast,
  NO_KEYS,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK } from '../../resp/replies.js';
import type { CommandContext, Handler } from '../../spec/handler.js';
import { DIGEST_LENGTH, digestOf } from './digest.js';
import { setOptions } from './set-options.js';
import { lengthOf } from './string-access.js';

const COMPARISON = /^ifd?(?:eq|ne)$/;
const LETTER_I = 0x69;

/**
 * Returns whether the comparison at `args[at]` holds for the key. A missing key equals nothing.
 * @param isLenient Whether a malformed digest fails the comparison instead of the command.
 */
function* conditionHolds(
  context: CommandContext,
  args: readonly Buffer[],
  at: number,
  isLenient = false,
): Paced<boolean> {
  const { keyspace } = context;
  const [key, option, expected] = [arg(args, 0), word(args, at), arg(args, at + 1)];
  const length = lengthOf(keyspace, key);
  const expectsEqual = option.endsWith('eq');
  if (length === undefined) return !expectsEqual;
  if (!option.startsWith('ifd')) {
    const value = length === expected.length ? keyspace.ask({ type: 'get', key }).value : null;
    return (value !== null && bytesEqual(value, expected)) === expectsEqual;
  }
  if (expected.length === DIGEST_LENGTH)
    return ((yield* digestOf(context, key, length)) === word(args, at + 1)) === expectsEqual;
  if (isLenient) return false;
  throw new CommandError(`ERR must be exactly ${DIGEST_LENGTH} hexadecimal characters`);
}

/** Executes a write, and emits the events that it has as a command of its own. */
function write({ keyspace, expiredUpToMs, notify }: CommandContext, request: RequestOfType<'set' | 'delete'>): boolean {
  const { found } = keyspace.ask({ type: 'inspect', key: request.key });
  for (const { of, name, key } of eventsOf(request, keyspace.ask(request), expiredUpToMs))
    if (found || name !== 'expired') notify(of, name, key);
  return found;
}

/** Returns the index of the first comparison among the words from `from` on, or -1. Most words are rejected by one byte. */
export function comparisonIndex(words: readonly Buffer[], from: number): number {
  for (let i = from; i < words.length; i++)
    if (((words[i]?.[0] ?? 0) | 0x20) === LETTER_I && COMPARISON.test(word(words, i))) return i;
  return -1;
}

/** Parses the other options of a SET with a comparison. */
export function optionsBesideComparison(args: readonly Buffer[]): ReturnType<typeof setOptions> {
  return setOptions(args.toSpliced(comparisonIndex(args, 2), 2), 2, 'set');
}

export const compareAndSet: Handler = function* (context, args) {
  const [key, at] = [arg(args, 0), comparisonIndex(args, 2)];
  const { lifetime, condition, returnOld } = optionsBesideComparison(args);
  if (condition !== ALWAYS) throw syntaxError();
  const applies = yield* conditionHolds(context, args, at, returnOld);
  const reply = returnOld ? context.keyspace.ask({ type: 'get', key }).value : applies ? OK : null;
  if (applies) write(context, { type: 'set', key, value: arg(args, 1), lifetime, condition, returnOld: false });
  return reply;
};

const compareAndDelete: Handler = function* (context, args) {
  const applies = args.length === 1 || (yield* conditionHolds(context, args, 1));
  return Number(applies && write(context, { type: 'delete', key: arg(args, 0), condition: ALWAYS }));
};

const delex: Handler = (context, args) => {
  if (args.length === 1) return compareAndDelete(context, args);
  if (args.length !== 3) throw new CommandError("ERR wrong number of arguments for 'delex' command");
  const { found, fieldCount, as } = context.keyspace.ask({ type: 'inspect', key: arg(args, 0) });
  if (!found) return 0;
  if ((fieldCount ?? as) !== undefined)
    throw new CommandError('ERR Key should be of string type if conditions are specified');
  if (comparisonIndex(args, 1) !== 1) throw new CommandError('ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE');
  return compareAndDelete(context, args);
};

const digest: Handler = function* (context, args) {
  const length = lengthOf(context.keyspace, arg(args, 0));
  return length === undefined ? null : yield* digestOf(context, arg(args, 0), length);
};

const setAll: Handler = (context, args) => {
  const count = integerAtLeast(1, arg(args, 0), 'invalid numkeys value or out of range');
  if (2 * count >= args.length) throw syntaxError();
  const { lifetime, condition, returnOld } = setOptions(args, 1 + 2 * count, 'msetex');
  if (returnOld) throw syntaxError();
  const keys = Array.from({ length: count }, (_, i) => arg(args, 1 + 2 * i));
  for (const key of keys) checkKey(key);
  const found = keys.filter((key) => context.keyspace.ask({ type: 'inspect', key }).found).length;
  if (condition !== ALWAYS && found !== (condition.type === 'absent' ? 0 : count)) return 0;
  for (const [i, key] of keys.entries())
    write(context, { type: 'set', key, value: arg(args, 2 + 2 * i), lifetime, condition: ALWAYS, returnOld });
  return 1;
};

const IF_EQUAL = Buffer.from('ifeq');

const ROWS: readonly CommandRow[] = [
  {
    name: 'delifeq',
    arity: 3,
    flags: ['write', 'fast'],
    since: '9.0.0',
    usage: 'key value',
    summary: 'Deletes a key if it has this value',
    handler: (context, args) => compareAndDelete(context, args.toSpliced(1, 0, IF_EQUAL)),
  },
  {
    name: 'delex',
    arity: -2,
    flags: ['write', 'fast'],
    since: '8.4.0',
    usage: 'key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]',
    summary: 'Deletes a key, optionally depending on its value',
    handler: delex,
  },
  {
    name: 'digest',
    arity: 2,
    flags: ['readonly', 'fast'],
    since: '8.4.0',
    usage: 'key',
    summary: 'Returns the XXH3 hash of a string, for IFDEQ and IFDNE',
    handler: digest,
  },
  {
    name: 'msetex',
    arity: -4,
    flags: ['write', 'denyoom', 'movablekeys'],
    keys: NO_KEYS,
    findKeys(args) {
      const count = Number(args[0]?.toString('latin1'));
      return Number.isInteger(count) && count > 0 && 2 * count < args.length ? [2, 2 * count, 2] : NO_KEYS;
    },
    since: '8.4.0',
    usage:
      'numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]',
    summary: 'Sets several keys with one TTL, optionally only if none or all of them exist',
    handler: setAll,
  },
];

export const CONDITIONAL_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('string', row));
