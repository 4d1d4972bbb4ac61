/** Implements the sorted-set commands for single members and for the members at either end. */
import { groupsOf } from '../../../base/groups.js';
import { LargeMap } from '../../../base/large-map.js';
import { ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { nameOf } from '../../../protocol/databases.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import {
  MEMBERS_PER_SLICE,
  membersIn,
  readScores,
  type ScoreChange,
  type ScoredMember,
  SortedSet,
} from '../../../core/types/sorted-set.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  integerAtLeast,
  keysAfterNumkeys,
  NO_KEYS,
  positive,
  randomCount,
  tryParseSmallInt,
  syntaxError,
  COUNTED_ELEMENTS,
  type RepeatedElements,
  toCommand,
  word,
} from '../../definition/command.js';
import { textOf } from '../../program/program.js';
import { doubleText, parseDouble } from '../../resp/doubles.js';
import type { Reply } from '../../resp/replies.js';
import { type CommandContext, type Handler, notifyRemoval, replyOf } from '../../spec/handler.js';
import { elementCountHandler, fieldValues } from '../hash/field-reads.js';
import { randomBelow, maxRandomBytes } from '../hash/random-fields.js';
import { scanHandler } from '../hash/scan-fields.js';

const READ: readonly CommandFlag[] = ['readonly', 'fast'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'fast'];

export const scoreReply = (value: number | undefined): Reply =>
  value === undefined ? null : { type: 'double', value };

/** Pairs a member with its score, for replies that use pairs if the client supports them. */
export const scoredPair = ({ member, score }: ScoredMember): readonly [Reply, Reply] => [member, scoreReply(score)];

function* scoredReply(members: readonly ScoredMember[]): Paced<Reply> {
  return { type: 'pairs', entries: yield* mapPaced(members, scoredPair) };
}

const scoresOf = (keyspace: Keyspace, args: readonly Buffer[]): Reply[] =>
  readScores(args.slice(1), (names) => fieldValues(keyspace, arg(args, 0), names, 'zset')).map(scoreReply);

const ADD_OPTIONS: ReadonlySet<string> = new Set(['nx', 'xx', 'gt', 'lt', 'ch', 'incr']);
const INCREMENT: ReadonlySet<string> = new Set(['incr']);
const NO_OPTIONS: ReadonlySet<string> = new Set();

function scoreArg(bytes: Buffer): number {
  const score = tryParseSmallInt(bytes) ?? parseDouble(textOf(bytes));
  if (score === undefined) throw new CommandError('ERR value is not a valid float');
  return score;
}

/** Returns the options of ZADD, and the index of the first score. */
function parseAddOptions(args: readonly Buffer[]): readonly [options: ReadonlySet<string>, at: number] {
  let at = 1;
  while (at < args.length && tryParseSmallInt(arg(args, at)) === undefined && ADD_OPTIONS.has(word(args, at))) at++;
  if (at === args.length || (args.length - at) % 2 !== 0) throw syntaxError();
  if (at === 1) return [NO_OPTIONS, at];
  const options = new Set(args.slice(1, at).map((_, i) => word(args, 1 + i)));
  if (options.has('nx') && options.has('xx')) {
    throw new CommandError('ERR XX and NX options at the same time are not compatible');
  }
  if (['nx', 'gt', 'lt'].filter((option) => options.has(option)).length > 1) {
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  if (options.has('incr') && args.length - at > 2) {
    throw new CommandError('ERR INCR option supports a single increment-element pair');
  }
  return [options, at];
}

/** Branch pages hold whole members as separators, so adding one large member also rewrites others. */
const SCORED_MEMBERS: RepeatedElements = {
  start: (args) => parseAddOptions(args)[1],
  width: 2,
  check: (args, at) => scoreArg(arg(args, at)),
  isSorted: true,
  reply: 'sum',
};

function* add(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [options, at] = parseAddOptions(args);
  const members: ScoredMember[] = [];
  for (let i = at; i < args.length; i += 2)
    if (members.push({ score: scoreArg(arg(args, i)), member: arg(args, i + 1) }) % ITEMS_PER_SLICE === 0) yield;
  return yield* addAll(context, arg(args, 0), members, options);
}

const increment: Handler = (context, args) =>
  addAll(context, arg(args, 0), [{ score: scoreArg(arg(args, 1)), member: arg(args, 2) }], INCREMENT);

/** From this number of members on, sorting them costs less than inserting each. */
const MIN_SORTED_MEMBERS = 8;

/** With more arguments, a command never fits in one step. */
const MAX_UNPACED_ARGS = 16_384;

/** Drops the pauses of a command that runs in one step. Its fields are charged, and each pause would be charged again. */
export const pacedIfLarge =
  (handler: Handler): Handler =>
  (context, args) =>
    context.isStaged === true || args.length > MAX_UNPACED_ARGS
      ? handler(context, args)
      : replyOf(handler(context, args));

/** @param options Those of ZADD, in lower case. */
export function* addAll(
  context: CommandContext,
  key: Uint8Array,
  members: readonly ScoredMember[],
  options: ReadonlySet<string>,
): Paced<Reply> {
  const set = SortedSet.open(context.keyspace, key);
  const deferred = members.length < MIN_SORTED_MEMBERS ? undefined : new LargeMap<ScoreChange>();
  const increments = options.has('incr');
  const isConditional = options.size > 0;
  let [added, changed, seen] = [0, 0, 0];
  let lastScore: number | undefined;
  for (const { member, score: given } of members) {
    if (seen % MEMBERS_PER_SLICE === 0) {
      if (seen > 0) yield;
      set.readAhead(() => members.slice(seen, seen + MEMBERS_PER_SLICE).map((each) => each.member));
    }
    seen++;
    const text = deferred === undefined ? '' : textOf(member);
    const earlier = deferred?.get(text);
    const old = earlier?.score ?? set.scoreOf(member);
    const score = increments ? (old ?? 0) + given : given;
    if (Number.isNaN(score)) throw new CommandError('ERR resulting score is not a number (NaN)');
    const isRefused =
      isConditional &&
      (old === undefined
        ? options.has('xx')
        : options.has('nx') || (options.has('gt') && score <= old) || (options.has('lt') && score >= old));
    if (isRefused) continue;
    lastScore = score;
    if (score === old) continue;
    if (deferred === undefined) set.put({ member, score }, old);
    else deferred.set(text, { member, score, old: earlier === undefined ? old : earlier.old });
    if (old === undefined) added++;
    else changed++;
  }
  if (deferred !== undefined) yield* set.putAll(yield* mapPaced(deferred.values(), (change) => change));
  set.save();
  if (added + changed > 0) context.notify('z', increments ? 'zincr' : 'zadd', key);
  if (increments) return scoreReply(lastScore);
  return options.has('ch') ? added + changed : added;
}

function* remove(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const set = SortedSet.open(context.keyspace, arg(args, 0));
  const before = set.count;
  yield* set.removeAll(args.slice(1));
  set.save();
  if (set.count < before) notifyRemoval(context, 'z', 'zrem', set.key, set.count);
  return before - set.count;
}

const rank =
  (isReversed: boolean): Handler =>
  ({ keyspace }, args) => {
    const withScore = args.length > 2;
    if (args.length > 3 || (withScore && word(args, 2) !== 'withscore')) throw syntaxError();
    const set = SortedSet.open(keyspace, arg(args, 0));
    const member = arg(args, 1);
    const score = set.scoreOf(member);
    if (score === undefined) return withScore ? { type: 'null-array' } : null;
    const ascending = set.rankOf({ member, score });
    const found = isReversed ? set.count - 1 - ascending : ascending;
    return withScore ? [found, scoreReply(score)] : found;
  };

export type ScoreEnd = 'min' | 'max';

/** Removes up to `count` members from one end and returns them, outermost first. */
function* popFrom(context: CommandContext, key: Uint8Array, end: ScoreEnd, count: number): Paced<ScoredMember[]> {
  const set = SortedSet.open(context.keyspace, key);
  const size = Math.min(count, set.count);
  if (size === 0) return [];
  context.checkCount?.(size);
  const from = end === 'min' ? 0 : set.count - size;
  const taken = yield* set.remove(from, from + size);
  set.save();
  notifyRemoval(context, 'z', `zpop${end}`, key, set.count);
  return end === 'min' ? taken : taken.reverse();
}

const pop = (end: ScoreEnd): Handler =>
  function* (context, args) {
    if (args.length > 2) throw syntaxError();
    const count = args.length < 2 ? undefined : positive(arg(args, 1));
    const taken = yield* popFrom(context, arg(args, 0), end, count ?? 1);
    return count === undefined ? taken.flatMap(scoredPair) : yield* scoredReply(taken);
  };

/** Pops from the first non-empty sorted set. Returns undefined if all are empty. */
export function* popFirstScored(
  context: CommandContext,
  keys: readonly Uint8Array[],
  end: ScoreEnd,
  count: number,
): Paced<Popped | undefined> {
  for (const key of keys) {
    const taken = yield* popFrom(context, key, end, count);
    if (taken.length > 0) return { name: nameOf(key), taken };
  }
  return undefined;
}

interface Popped {
  readonly name: Uint8Array;
  readonly taken: readonly ScoredMember[];
}

/** Handles the arguments `numkeys key [key ...] MIN|MAX [COUNT count]`. */
export function* popFromAnySortedSet(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const keyCount = integerAtLeast(1, arg(args, 0), 'numkeys should be greater than 0');
  const options = args.slice(1 + keyCount);
  const end = word(options, 0);
  if (end !== 'min' && end !== 'max') throw syntaxError();
  if (options.length !== 1 && (options.length !== 3 || word(options, 1) !== 'count')) throw syntaxError();
  const count = options.length === 1 ? 1 : integerAtLeast(1, arg(options, 2), 'count should be greater than 0');
  const popped = yield* popFirstScored(context, args.slice(1, 1 + keyCount), end, count);
  if (popped === undefined) return { type: 'null-array' };
  return [popped.name, yield* mapPaced(popped.taken, scoredPair)];
}

function* random(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const query = args.length === 1 ? undefined : randomCount(args, 'withscores');
  const set = SortedSet.open(context.keyspace, arg(args, 0));
  if (query === undefined) return set.at(randomBelow(context, set.count))?.member ?? null;
  const { count, withValues } = query;
  const ranks = count < 0 ? randomRanks(context, set.count, -count) : distinctRanks(context, set.count, count);
  const found = yield* membersAt(set, ranks, count < 0 ? maxRandomBytes(context) : Infinity);
  return withValues ? yield* scoredReply(found) : found.map(({ member }) => member);
}

/** Picks `count` distinct ranks with Floyd's algorithm. */
function* distinctRanks(context: CommandContext, of: number, count: number): Iterable<number> {
  const chosen = new LargeMap<true>();
  for (let last = Math.max(0, of - count); last < of; last++) {
    const drawn = randomBelow(context, last + 1);
    const rank = chosen.has(`${drawn}`) ? last : drawn;
    chosen.set(`${rank}`, true);
    yield rank;
  }
}

function* randomRanks(context: CommandContext, of: number, count: number): Iterable<number> {
  for (let left = of === 0 ? 0 : count; left > 0; left--) yield randomBelow(context, of);
}

/** The overhead of a member in a reply, in addition to its own bytes. */
const REPLY_BYTES = 32;

function* membersAt(set: SortedSet, chosen: Iterable<number>, maxBytes: number): Paced<ScoredMember[]> {
  const members: ScoredMember[] = [];
  let bytes = 0;
  for (const ranks of groupsOf(chosen, ITEMS_PER_SLICE, Infinity, () => 0)) {
    yield* set.readRanksAhead(ranks.map((rank) => [rank, rank + 1]));
    for (const rank of ranks) {
      const found = set.at(rank);
      if (found === undefined) continue;
      members.push(found);
      bytes += found.member.length + REPLY_BYTES;
      if (bytes > maxBytes) throw new CommandError(`ERR the members exceed ${maxBytes} bytes; request fewer`);
    }
    if (ranks.length === ITEMS_PER_SLICE) yield;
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
    isDirect: true,
    handler: elementCountHandler('zset'),
  },
  {
    name: 'zscore',
    arity: 3,
    flags: READ,
    since: '1.2.0',
    usage: 'key member',
    summary: 'Returns the score of a member',
    isDirect: true,
    handler: ({ keyspace }, args) => scoresOf(keyspace, args)[0] ?? null,
  },
  {
    name: 'zmscore',
    arity: -3,
    flags: READ,
    since: '6.2.0',
    usage: 'key member [member ...]',
    summary: 'Returns the scores of several members',
    isDirect: true,
    handler: ({ keyspace }, args) => scoresOf(keyspace, args),
  },
  {
    name: 'zscan',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.0',
    usage: 'key cursor [MATCH pattern] [COUNT count] [NOSCORES]',
    summary: 'Iterates over the members and scores; a member that exists throughout the scan is returned once',
    isDirect: true,
    handler: scanHandler('zset', (field) => membersIn(field).map(({ member, score }) => [member, doubleText(score)])),
  },
  {
    name: 'zadd',
    arity: -4,
    flags: WRITE,
    since: '1.2.0',
    usage: 'key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]',
    summary: 'Adds members or updates their scores, and returns the number of new ones',
    elements: SCORED_MEMBERS,
    handler: pacedIfLarge(add),
  },
  {
    name: 'zincrby',
    arity: 4,
    flags: WRITE,
    since: '1.2.0',
    usage: 'key increment member',
    summary: 'Increments the score of a member',
    handler: increment,
  },
  {
    name: 'zrem',
    arity: -3,
    flags: ['write', 'fast'],
    since: '1.2.0',
    usage: 'key member [member ...]',
    summary: 'Removes members, and returns how many existed; an empty sorted set is deleted',
    elements: { ...COUNTED_ELEMENTS, isSorted: true },
    handler: pacedIfLarge(remove),
  },
  {
    name: 'zrank',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key member [WITHSCORE]',
    summary: 'Returns the rank of a member, by ascending score',
    handler: rank(false),
  },
  {
    name: 'zrevrank',
    arity: -3,
    flags: READ,
    since: '2.0.0',
    usage: 'key member [WITHSCORE]',
    summary: 'Returns the rank of a member, by descending score',
    handler: rank(true),
  },
  {
    name: 'zpopmin',
    arity: -2,
    flags: ['write', 'fast'],
    since: '5.0.0',
    usage: 'key [count]',
    summary: 'Pops the members with the lowest scores',
    handler: pop('min'),
  },
  {
    name: 'zpopmax',
    arity: -2,
    flags: ['write', 'fast'],
    since: '5.0.0',
    usage: 'key [count]',
    summary: 'Pops the members with the highest scores',
    handler: pop('max'),
  },
  {
    name: 'zmpop',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: NO_KEYS,
    since: '7.0.0',
    usage: 'numkeys key [key ...] MIN | MAX [COUNT count]',
    summary: 'Pops members from the first non-empty sorted set',
    findKeys: keysAfterNumkeys(0),
    handler: popFromAnySortedSet,
  },
  {
    name: 'zrandmember',
    arity: -2,
    flags: ['readonly'],
    since: '6.2.0',
    usage: 'key [count [WITHSCORES]]',
    summary: 'Returns random members; a negative count allows repetitions',
    handler: random,
  },
];

export const SORTED_SET_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('zset', row));
