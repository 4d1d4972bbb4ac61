/** Defines the blocking commands for lists and sorted sets. */
import type { Paced } from '../../../base/paced.js';
import type { End } from '../../../core/types/list.js';
import { arg, type Command, keysAfterNumkeys, NO_KEYS } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';
import { parseEnd, moveElement, popFirst, popFromAny } from '../list/list-commands.js';
import { popFirstScored, popFromAnySortedSet, type ScoreEnd, scoreReply } from '../zset/sorted-set-commands.js';
import { type BlockingRow, blockingCommand } from './blocking-command.js';

const last = (args: readonly Buffer[]): Buffer | undefined => args.at(-1);
const lists = { keys: [1, -2, 1], since: '2.0.0', usage: 'key [key ...] timeout' } as const;

const listPopHandler = (end: End) =>
  function* (context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
    const popped = yield* popFirst(context, args.slice(0, -1), end, 1);
    return popped === undefined ? { type: 'null-array' } : [popped.name, popped.elements[0] ?? null];
  };

const withTimeout = (args: readonly Buffer[], key: Buffer): readonly Buffer[] => [key, ...args.slice(-1)];

const LISTS: readonly BlockingRow[] = [
  {
    name: 'blpop',
    arity: -3,
    flags: ['write'],
    ...lists,
    summary:
      'Pops the first element of the first non-empty list, blocking up to `timeout` seconds; 0 blocks indefinitely',
    timeout: last,
    argsForKey: withTimeout,
    handler: listPopHandler('left'),
  },
  {
    name: 'brpop',
    arity: -3,
    flags: ['write'],
    ...lists,
    summary: 'Like BLPOP, but pops the last element',
    timeout: last,
    argsForKey: withTimeout,
    handler: listPopHandler('right'),
  },
  {
    name: 'blmove',
    arity: 6,
    flags: ['write', 'denyoom'],
    keys: [1, 2, 1],
    since: '6.2.0',
    usage: 'source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout',
    summary: 'Blocking LMOVE',
    timeout: last,
    argsForKey: (args) => args,
    sourceKeys: (args) => args.slice(0, 1),
    handler: (context, args) => moveElement(context, args, [parseEnd(args, 2), parseEnd(args, 3)]),
  },
  {
    name: 'brpoplpush',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: [1, 2, 1],
    since: '2.2.0',
    usage: 'source destination timeout',
    summary: 'Blocking RPOPLPUSH',
    timeout: last,
    argsForKey: (args) => args,
    sourceKeys: (args) => args.slice(0, 1),
    handler: (context, args) => moveElement(context, args, ['right', 'left']),
  },
  {
    name: 'blmpop',
    arity: -5,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    summary: 'Blocking LMPOP',
    timeout: ([first]) => first,
    argsForKey: withSingleKey,
    findKeys: keysAfterNumkeys(1),
    handler: (context, args) => popFromAny(context, args.slice(1)),
  },
];

/** Replaces `numkeys` and the keys after it with a single key. */
function withSingleKey(args: readonly Buffer[], key: Buffer): readonly Buffer[] {
  return [arg(args, 0), Buffer.from('1'), key, ...args.slice(2 + Number(args[1]))];
}

const zsetPopHandler = (end: ScoreEnd) =>
  function* (context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
    const popped = yield* popFirstScored(context, args.slice(0, -1), end, 1);
    const [first] = popped?.taken ?? [];
    return popped && first ? [popped.name, first.member, scoreReply(first.score)] : { type: 'null-array' };
  };

const SORTED_SETS: readonly BlockingRow[] = [
  {
    name: 'bzpopmin',
    arity: -3,
    flags: ['write', 'fast'],
    ...lists,
    since: '5.0.0',
    summary: 'Pops the member with the lowest score from the first non-empty sorted set, blocking until there is one',
    timeout: last,
    argsForKey: withTimeout,
    handler: zsetPopHandler('min'),
  },
  {
    name: 'bzpopmax',
    arity: -3,
    flags: ['write', 'fast'],
    ...lists,
    since: '5.0.0',
    summary: 'Like BZPOPMIN, but pops the highest score',
    timeout: last,
    argsForKey: withTimeout,
    handler: zsetPopHandler('max'),
  },
  {
    name: 'bzmpop',
    arity: -5,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'timeout numkeys key [key ...] <MIN | MAX> [COUNT count]',
    summary: 'Blocking ZMPOP',
    timeout: ([first]) => first,
    argsForKey: withSingleKey,
    findKeys: keysAfterNumkeys(1),
    handler: (context, args) => popFromAnySortedSet(context, args.slice(1)),
  },
];

export const BLOCKING_COMMANDS: readonly Command[] = [
  ...LISTS.map((row) => blockingCommand('list', row)),
  ...SORTED_SETS.map((row) => blockingCommand('zset', row)),
];
