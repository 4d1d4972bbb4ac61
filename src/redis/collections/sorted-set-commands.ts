/** Implements the sorted-set commands for single members and for the members at either end. */
import { valuesIn } from '../../store/hashes/hash-answers.js';
import { nameOf } from '../../store/databases.js';
import { LIMITS } from '../../base/limits.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  integerFrom,
  keysBehind,
  NO_KEYS,
  positive,
  randomCount,
  syntaxError,
  word,
} from '../exec/command.js';
import { doubleText, parseDouble } from '../resp/doubles.js';
import { ask, type CommandHandler, type HandlerContext, type Plan } from '../exec/plan.js';
import { type CommandRow, toCommand } from '../exec/planned-command.js';
import type { Reply } from '../resp/replies.js';
import { textOf } from '../scripts/program.js';
import { type HandlerRow, handlerCommand } from './collection-command.js';
import type { Steps } from './collection-draft.js';
import { countIn, ROOT_NAME } from '../../order/counted-btree.js';
import { scanFields } from './scan-fields.js';
import { fieldOf, memberIn, type ScoredMember, scoreIn, SortedSet } from './sorted-set.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

export const scoreReply = (value: number | undefined): Reply =>
  value === undefined ? null : { type: 'double', value };

/** Pairs a member with its score, for replies that use pairs if the client supports them. */
export const scoredPair = ({ member, score }: ScoredMember): readonly [Reply, Reply] => [member, scoreReply(score)];

export const scoredReply = (members: readonly ScoredMember[]): Reply => ({
  type: 'pairs',
  entries: members.map(scoredPair),
});

/** Builds a handler for one sorted set. Invalid arguments are reported before the key is read. */
export const onSortedSet = (
  workOf: (args: readonly Buffer[], context: HandlerContext) => (set: SortedSet) => Steps<Reply>,
) =>
  function* (args: readonly Buffer[], context: HandlerContext): CommandHandler {
    const work = workOf(args, context);
    const set = yield* SortedSet.open(arg(args, 0));
    const reply = yield* work(set);
    yield* set.save();
    return reply;
  };

function scoresOf(args: readonly Buffer[], toReply: (scores: readonly Reply[]) => Reply): Plan {
  const names = args.slice(1).map(fieldOf);
  return ask({ type: 'get', key: arg(args, 0), hash: { type: 'fields', names, of: 'zset' } }, ({ value }) =>
    toReply(valuesIn(value, names.length).map((bytes) => scoreReply(bytes === null ? undefined : scoreIn(bytes)))),
  );
}

const length = (args: readonly Buffer[]): Plan =>
  ask({ type: 'get', key: arg(args, 0), hash: { type: 'fields', names: [ROOT_NAME], of: 'zset' } }, ({ value }) =>
    countIn(valuesIn(value, 1)[0]),
  );

const ADD_OPTIONS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'] as const;
type AddOption = (typeof ADD_OPTIONS)[number];

const addOption = (given: string): AddOption | undefined => ADD_OPTIONS.find((known) => known === given);

function scoreArg(bytes: Buffer): number {
  const score = parseDouble(textOf(bytes));
  if (score === undefined) throw new CommandError('ERR value is not a valid float');
  return score;
}

function add(args: readonly Buffer[]): (set: SortedSet) => Steps<Reply> {
  const options = new Set<AddOption>();
  let at = 1;
  for (let option; (option = addOption(word(args, at))); at++) options.add(option);
  const pairs = args.slice(at);
  if (pairs.length % 2 !== 0) throw syntaxError();
  if (options.has('nx') && options.has('xx')) {
    throw new CommandError('ERR XX and NX options at the same time are not compatible');
  }
  if (['nx', 'gt', 'lt'].filter((option) => options.has(option as AddOption)).length > 1) {
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  if (options.has('incr') && pairs.length > 2) {
    throw new CommandError('ERR INCR option supports a single increment-element pair');
  }
  const members: ScoredMember[] = [];
  for (let i = 0; i < pairs.length; i += 2) members.push({ score: scoreArg(arg(pairs, i)), member: arg(pairs, i + 1) });
  return (set) => addAll(set, members, options);
}

function* addAll(set: SortedSet, members: readonly ScoredMember[], options: ReadonlySet<AddOption>): Steps<Reply> {
  if (members.length > 1) yield* set.scoresOf(members.map(({ member }) => member)); // all with one request
  const increments = options.has('incr');
  let [added, changed] = [0, 0];
  for (const { member, score: given } of members) {
    const [old] = yield* set.scoresOf([member]);
    const score = increments ? (old ?? 0) + given : given;
    if (Number.isNaN(score)) throw new CommandError('ERR resulting score is not a number (NaN)');
    const isRefused =
      old === undefined
        ? options.has('xx')
        : options.has('nx') || (options.has('gt') && score <= old) || (options.has('lt') && score >= old);
    if (isRefused) {
      if (increments) return null;
      continue;
    }
    if (score !== old) yield* set.put({ member, score }, old);
    if (old === undefined) added++;
    else if (score !== old) changed++;
    if (increments) return scoreReply(score);
  }
  return options.has('ch') ? added + changed : added;
}

function increment([, by, member]: readonly Buffer[]): (set: SortedSet) => Steps<Reply> {
  const score = scoreArg(arg([by!], 0));
  return (set) => addAll(set, [{ score, member: member! }], new Set(['incr']));
}

function remove(args: readonly Buffer[]): (set: SortedSet) => Steps<Reply> {
  const members = args.slice(1);
  return function* (set) {
    yield* set.scoresOf(members);
    let removed = 0;
    for (const member of members) {
      const [score] = yield* set.scoresOf([member]);
      if (score === undefined) continue;
      yield* set.removeOne({ member, score });
      removed++;
    }
    return removed;
  };
}

const rank = (isReversed: boolean) => (args: readonly Buffer[]) => {
  const withScore = args.length > 2;
  if (args.length > 3 || (withScore && word(args, 2) !== 'withscore')) throw syntaxError();
  const member = arg(args, 1);
  return function* (set: SortedSet): Steps<Reply> {
    const [score] = yield* set.scoresOf([member]);
    if (score === undefined) return withScore ? { type: 'no-array' } : null;
    const place = yield* set.rankOf({ member, score });
    const told = isReversed ? set.count - 1 - place : place;
    return withScore ? [told, scoreReply(score)] : told;
  };
};

export type ScoreEnd = 'min' | 'max';

/** Removes `count` members from one end and returns them, outermost first. */
function* take(set: SortedSet, end: ScoreEnd, count: number): Steps<ScoredMember[]> {
  if (end === 'min') return yield* set.remove(0, count);
  return (yield* set.remove(Math.max(0, set.count - count), set.count)).reverse();
}

const pop =
  (end: ScoreEnd) =>
  (args: readonly Buffer[], { quota }: HandlerContext) => {
    if (args.length > 2) throw syntaxError();
    const count = args.length < 2 ? undefined : positive(arg(args, 1));
    return function* (set: SortedSet): Steps<Reply> {
      const taken = yield* take(set, end, count === undefined ? 1 : quota.grant(Math.min(count, set.count)));
      return count === undefined
        ? taken.flatMap(({ member, score }) => [member, scoreReply(score)])
        : scoredReply(taken);
    };
  };

/** Pops from the first non-empty sorted set. Returns undefined if all are empty. */
export function* popFirstScored(
  keys: readonly Uint8Array[],
  end: ScoreEnd,
  count: number,
  { quota }: HandlerContext,
): Steps<Popped | undefined> {
  for (const key of keys) {
    const set = yield* SortedSet.open(key);
    if (set.count === 0) continue;
    const taken = yield* take(set, end, quota.grant(Math.min(count, set.count)));
    yield* set.save();
    return { name: nameOf(key), taken };
  }
  return undefined;
}

interface Popped {
  readonly name: Uint8Array;
  readonly taken: readonly ScoredMember[];
}

/** Handles the arguments `numkeys key [key ...] MIN|MAX [COUNT count]`. */
export function* popFromAnySortedSet(args: readonly Buffer[], context: HandlerContext): CommandHandler {
  const places = integerFrom(1, arg(args, 0), 'numkeys should be greater than 0');
  const options = args.slice(1 + places);
  const end = word(options, 0);
  if (end !== 'min' && end !== 'max') throw syntaxError();
  if (options.length !== 1 && (options.length !== 3 || word(options, 1) !== 'count')) throw syntaxError();
  const count = options.length === 1 ? 1 : integerFrom(1, arg(options, 2), 'count should be greater than 0');
  const popped = yield* popFirstScored(args.slice(1, 1 + places), end, count, context);
  if (popped === undefined) return { type: 'no-array' };
  return [popped.name, popped.taken.map(({ member, score }) => [member, scoreReply(score)])];
}

function random(args: readonly Buffer[]): (set: SortedSet) => Steps<Reply> {
  if (args.length === 1)
    return function* (set) {
      return (yield* membersAt(set, [anyPlace(set.count)]))[0]?.member ?? null;
    };
  const { count, withValues } = randomCount(args, 'withscores');
  return function* (set) {
    const found = count < 0 ? yield* withRepeats(set, -count) : yield* membersAt(set, places(set.count, count));
    return withValues ? scoredReply(found) : found.map(({ member }) => member);
  };
}

const anyPlace = (count: number): number => Math.floor(Math.random() * count);

/** Picks `count` distinct ranks with Floyd's algorithm. */
function places(of: number, count: number): Iterable<number> {
  const chosen = new Set<number>();
  for (let last = Math.max(0, of - count); last < of; last++) {
    const place = anyPlace(last + 1);
    chosen.add(chosen.has(place) ? last : place);
  }
  return chosen;
}

function* membersAt(set: SortedSet, chosen: Iterable<number>): Steps<ScoredMember[]> {
  const members: ScoredMember[] = [];
  for (const place of chosen) members.push(...(yield* set.slice(place, place + 1)));
  return members;
}

/** The overhead of a member in a reply, in addition to its own bytes. */
const REPLY_BYTES = 32;

function* withRepeats(set: SortedSet, count: number): Steps<ScoredMember[]> {
  const members: ScoredMember[] = [];
  let bytes = 0;
  while (members.length < count && set.count > 0) {
    const [one] = yield* membersAt(set, [anyPlace(set.count)]);
    if (one === undefined) break;
    members.push(one);
    bytes += one.member.length + REPLY_BYTES;
    if (bytes > LIMITS.maxRedisKeysReplyBytes) {
      throw new CommandError(`ERR the members exceed ${LIMITS.maxRedisKeysReplyBytes} bytes; request fewer`);
    }
  }
  return members;
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'zcard',
    arity: 2,
    flags: READ,
    since: '1.2.0',
    usage: 'key',
    summary: 'Returns the number of members',
    plan: length,
  },
  {
    name: 'zscore',
    arity: 3,
    flags: READ,
    since: '1.2.0',
    usage: 'key member',
    summary: 'Returns the score of a member',
    plan: (args) => scoresOf(args, ([score = null]) => score),
  },
  {
    name: 'zmscore',
    arity: -3,
    flags: READ,
    since: '6.2.0',
    usage: 'key member [member ...]',
    summary: 'Returns the scores of several members',
    plan: (args) => scoresOf(args, (scores) => scores),
  },
  {
    name: 'zscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count]',
    summary: 'Iterates over the members and scores; a member that exists throughout the scan is returned once',
    plan: (args) =>
      scanFields(args, 'zset', ({ name, value }) => {
        const member = memberIn(name);
        return member === undefined ? [] : [member, Buffer.from(doubleText(scoreIn(value)))];
      }),
  },
];

const COURSES: readonly HandlerRow[] = [
  {
    name: 'zadd',
    arity: -4,
    flags: WRITE,
    since: '1.2.0',
    usage: 'key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]',
    summary: 'Adds members or updates their scores, and returns the number of new ones',
    handler: onSortedSet(add),
  },
  {
    name: 'zincrby',
    arity: 4,
    flags: WRITE,
    since: '1.2.0',
    usage: 'key increment member',
    summary: 'Increments the score of a member',
    handler: onSortedSet(increment),
  },
  {
    name: 'zrem',
    arity: -3,
    flags: ['write', 'fast'],
    since: '1.2.0',
    usage: 'key member [member ...]',
    summary: 'Removes members, and returns how many existed; an empty sorted set is deleted',
    handler: onSortedSet(remove),
  },
  {
    name: 'zrank',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key member [WITHSCORE]',
    summary: 'Returns the rank of a member, by ascending score',
    handler: onSortedSet(rank(false)),
  },
  {
    name: 'zrevrank',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key member [WITHSCORE]',
    summary: 'Returns the rank of a member, by descending score',
    handler: onSortedSet(rank(true)),
  },
  {
    name: 'zpopmin',
    arity: -2,
    flags: ['write', 'fast'],
    since: '5.0.0',
    usage: 'key [count]',
    summary: 'Pops the members with the lowest scores',
    delivers: 'wholeCount',
    handler: onSortedSet(pop('min')),
  },
  {
    name: 'zpopmax',
    arity: -2,
    flags: ['write', 'fast'],
    since: '5.0.0',
    usage: 'key [count]',
    summary: 'Pops the members with the highest scores',
    delivers: 'wholeCount',
    handler: onSortedSet(pop('max')),
  },
  {
    name: 'zmpop',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] MIN | MAX [COUNT count]',
    summary: 'Pops members from the first non-empty sorted set',
    findKeys: keysBehind(0),
    delivers: 'wholeCount',
    handler: popFromAnySortedSet,
  },
  {
    name: 'zrandmember',
    arity: -2,
    flags: ['readonly'],
    since: '6.2.0',
    usage: 'key [count [WITHSCORES]]',
    summary: 'Returns random members; a negative count allows repetitions',
    handler: onSortedSet(random),
  },
];

export const SORTED_SET_COMMANDS: readonly Command[] = [
  ...ROWS.map((row) => toCommand('zset', row)),
  ...COURSES.map((row) => handlerCommand('zset', row)),
];
