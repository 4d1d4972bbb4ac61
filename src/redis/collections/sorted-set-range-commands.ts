/** Implements the sorted-set commands for ranges by rank, score or lexicographic order. */
import { removingRange } from './sorted-set-removal.js';
import { ALWAYS } from '../../store/requests.js';
import { arg, type Command, type CommandFlag } from '../exec/command.js';
import { mapPaced, type Paced, sortPaced } from '../exec/pacing.js';
import { asked, type CommandHandler } from '../exec/plan.js';
import type { Reply } from '../resp/replies.js';
import { type HandlerRow, handlerCommand } from './collection-command.js';
import type { Steps } from './collection-draft.js';
import { SortedSet, type ScoredMember } from './sorted-set.js';
import { onSortedSet, scoredPair } from './sorted-set-commands.js';
import { type RangeForm, type RangeKind, rangeOf, rangeQuery, sizeOf } from './sorted-set-ranges.js';

const READ: readonly CommandFlag[] = ['readonly'];

const range = (form: RangeForm) =>
  onSortedSet((args) => {
    const { find, withScores } = rangeQuery(args.slice(1), form);
    return function* (set): Steps<Reply> {
      const found = yield* find(set);
      return yield* membersReply(found, withScores);
    };
  });

const count = (kind: RangeKind) =>
  onSortedSet((args) => {
    const find = rangeOf(kind, arg(args, 1), arg(args, 2));
    return function* (set): Steps<Reply> {
      return sizeOf(yield* find(set));
    };
  });

/**
 * Replaces whatever the key holds with a sorted set.
 * @param members The members in sorted order.
 */
export function* store(key: Buffer, members: readonly ScoredMember[]): CommandHandler {
  yield* asked({ type: 'delete', key, condition: ALWAYS });
  const set = yield* SortedSet.open(key);
  yield* set.fill(members);
  yield* set.save();
  return members.length;
}

function* storeRange([target, ...args]: readonly Buffer[]): CommandHandler {
  const { find } = rangeQuery(args.slice(1), { stores: true });
  const members = yield* find(yield* SortedSet.open(arg(args, 0)));
  return yield* store(arg([target ?? Buffer.alloc(0)], 0), yield* sortPaced(members, inOrder));
}

/** Builds the reply for any number of members. */
export function* membersReply(members: readonly ScoredMember[], withScores: boolean): Paced<Reply> {
  if (!withScores) return yield* mapPaced(members, ({ member }) => member);
  return { type: 'pairs', entries: yield* mapPaced(members, scoredPair) };
}

/** Compares members by score, then by their bytes. */
export function inOrder(a: ScoredMember, b: ScoredMember): number {
  return a.score === b.score ? Buffer.compare(a.member, b.member) : a.score - b.score;
}

const ROWS: readonly HandlerRow[] = [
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
  ...ROWS.map((row) => handlerCommand('zset', row)),
  removingRange(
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
  removingRange(
    {
      name: 'zremrangebyscore',
      arity: 4,
      flags: ['write'],
      since: '1.2.0',
      usage: 'key min max',
      summary: 'Removes the members in a score range; a large range is not removed atomically',
    },
    'score',
  ),
  removingRange(
    {
      name: 'zremrangebylex',
      arity: 4,
      flags: ['write'],
      since: '2.8.9',
      usage: 'key min max',
      summary: 'Removes the members in a lexicographic range; a large range is not removed atomically',
    },
    'lex',
  ),
];
