/** Implements the sorted-set commands for ranges by rank, score or lexicographic order. */
import { mapPaced, type Paced } from '../../../base/paced.js';
import { type ScoredMember, SortedSet } from '../../../core/types/sorted-set.js';
import { arg, type Command, type CommandFlag, type CommandRow, toCommand } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import { clearDestination, type CommandContext, type Handler } from '../../spec/handler.js';
import { scoredPair } from './sorted-set-commands.js';
import {
  type RangeForm,
  type RangeKind,
  rangeOf,
  type RangeQuery,
  rangeQuery,
  ranksIn,
  sizeOf,
} from './sorted-set-ranges.js';
import { removeRangeCommand } from './sorted-set-removal.js';

const READ: readonly CommandFlag[] = ['readonly'];

const range =
  (form: RangeForm): Handler =>
  ({ keyspace }, args) => {
    const query = rangeQuery(args, form);
    const set = SortedSet.open(keyspace, arg(args, 0));
    const [from, to] = ranksIn(set, query);
    const strings = query.withScores || query.isReversed ? undefined : set.tryPacked(from, to);
    return strings === undefined ? rangeReply(set, from, to, query) : { type: 'packed', strings };
  };

function* rangeReply(set: SortedSet, from: number, to: number, query: RangeQuery): Paced<Reply> {
  if (!query.withScores) {
    const members = yield* set.members(from, to);
    return query.isReversed ? members.reverse() : members;
  }
  const scored = yield* set.slice(from, to);
  return yield* membersReply(query.isReversed ? scored.reverse() : scored, true);
}

const count =
  (kind: RangeKind): Handler =>
  ({ keyspace }, args) =>
    sizeOf(rangeOf(kind, arg(args, 1), arg(args, 2))(SortedSet.open(keyspace, arg(args, 0))));

/**
 * Replaces whatever the key holds with a sorted set.
 * @param members The members in sorted order.
 */
export function* store(
  context: CommandContext,
  event: string,
  key: Buffer,
  members: readonly ScoredMember[],
): Paced<Reply> {
  clearDestination(context, 'z', event, key, members.length);
  const set = SortedSet.open(context.keyspace, key);
  yield* set.fill(members);
  set.save();
  return members.length;
}

function* storeRange(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const query = rangeQuery(args, { stores: true });
  const source = SortedSet.open(context.keyspace, arg(args, 1));
  return yield* store(context, 'zrangestore', arg(args, 0), yield* source.slice(...ranksIn(source, query)));
}

/** Builds the reply for any number of members. */
export function* membersReply(members: readonly ScoredMember[], withScores: boolean): Paced<Reply> {
  if (!withScores) return yield* mapPaced(members, ({ member }) => member);
  return { type: 'pairs', entries: yield* mapPaced(members, scoredPair) };
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'zrange',
    arity: -4,
    flags: READ,
    since: '1.2.0',
    usage: 'key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]',
    summary: 'Returns a range of members by rank, by score or lexicographically',
    handler: range({}),
  },
  {
    name: 'zrevrange',
    arity: -4,
    flags: READ,
    since: '1.2.0',
    usage: 'key start stop [WITHSCORES]',
    summary: 'Returns a range of members by rank, in descending order',
    handler: range({ kind: 'rank', isReversed: true }),
  },
  {
    name: 'zrangebyscore',
    arity: -4,
    flags: READ,
    since: '1.0.5',
    usage: 'key min max [WITHSCORES] [LIMIT offset count]',
    summary: 'Returns the members with scores from `min` to `max`; `(` makes a bound exclusive',
    handler: range({ kind: 'score', isReversed: false }),
  },
  {
    name: 'zrevrangebyscore',
    arity: -4,
    flags: READ,
    since: '2.2.0',
    usage: 'key max min [WITHSCORES] [LIMIT offset count]',
    summary: 'Like ZRANGEBYSCORE, in descending order',
    handler: range({ kind: 'score', isReversed: true }),
  },
  {
    name: 'zrangebylex',
    arity: -4,
    flags: READ,
    since: '2.8.9',
    usage: 'key min max [LIMIT offset count]',
    summary: 'Returns a lexicographic range, from `[a` or `(a` to `[b` or `(b`; `-` and `+` are unbounded',
    handler: range({ kind: 'lex', isReversed: false }),
  },
  {
    name: 'zrevrangebylex',
    arity: -4,
    flags: READ,
    since: '2.8.9',
    usage: 'key max min [LIMIT offset count]',
    summary: 'Like ZRANGEBYLEX, in descending order',
    handler: range({ kind: 'lex', isReversed: true }),
  },
  {
    name: 'zrangestore',
    arity: -5,
    flags: ['write', 'denyoom'],
    keys: [1, 2, 1],
    since: '6.2.0',
    usage: 'destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]',
    summary: 'Stores the result of ZRANGE, and returns its size',
    storesResult: true,
    handler: storeRange,
  },
  {
    name: 'zcount',
    arity: 4,
    flags: ['readonly', 'fast'],
    since: '2.0.0',
    usage: 'key min max',
    summary: 'Counts the members in a score range',
    handler: count('score'),
  },
  {
    name: 'zlexcount',
    arity: 4,
    flags: ['readonly', 'fast'],
    since: '2.8.9',
    usage: 'key min max',
    summary: 'Counts the members in a lexicographic range',
    handler: count('lex'),
  },
];

export const SORTED_SET_RANGE_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => toCommand('zset', row)),
  removeRangeCommand(
    {
      name: 'zremrangebyrank',
      arity: 4,
      flags: ['write'],
      since: '2.0.0',
      usage: 'key start stop',
      summary: 'Removes the members in a rank range, and returns their number',
    },
    'rank',
  ),
  removeRangeCommand(
    {
      name: 'zremrangebyscore',
      arity: 4,
      flags: ['write'],
      since: '1.2.0',
      usage: 'key min max',
      summary: 'Removes the members in a score range',
    },
    'score',
  ),
  removeRangeCommand(
    {
      name: 'zremrangebylex',
      arity: 4,
      flags: ['write'],
      since: '2.8.9',
      usage: 'key min max',
      summary: 'Removes the members in a lexicographic range',
    },
    'lex',
  ),
];
