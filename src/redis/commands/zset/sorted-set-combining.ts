/**
 * Implements the commands that combine several sorted sets into one. Plain sets may be inputs too, with a score of 1
 * for each member.
 */
import { assert } from '../../../base/assert.js';
import { ByteSlab, toLatin1 } from '../../../base/bytes.js';
import { groupsOf } from '../../../base/groups.js';
import { LargeMap } from '../../../base/large-map.js';
import { chained, forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced, sortPaced } from '../../../base/paced.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { inOrder, readScores, type ScoredMember, SortedSet } from '../../../core/types/sorted-set.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandFlag,
  type CommandRow,
  integer,
  integerAtLeast,
  keysAfterNumkeys,
  NO_KEYS,
  ONE_KEY,
  syntaxError,
  toCommand,
  word,
  wrongType,
} from '../../definition/command.js';
import { parseDouble } from '../../resp/doubles.js';
import type { Reply } from '../../resp/replies.js';
import { type CommandContext, mapRequests } from '../../spec/handler.js';
import { fieldValues } from '../hash/field-reads.js';
import { firstMembers, readAll, sampleSizes } from '../set/set-commands.js';
import { membersReply, store } from './sorted-set-range-commands.js';

const SLAB = new ByteSlab();
const READ: readonly CommandFlag[] = ['readonly', 'movablekeys'];
const WRITE: readonly CommandFlag[] = ['write', 'denyoom', 'movablekeys'];

/** Scores by member, in Latin-1. Infinity times 0 is NaN. */
type Scores = LargeMap<number>;
type Aggregate = (one: number, other: number) => number;
type Combine = (sources: readonly Scores[], aggregate: Aggregate) => Paced<Scores>;

/** Maps NaN, the result of infinity minus infinity or infinity times 0, to 0. */
const orZero = (score: number): number => (Number.isNaN(score) ? 0 : score);

const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ['sum', (one, other) => orZero(one + other)],
  ['min', (one, other) => (other < one ? other : one)],
  ['max', (one, other) => (other > one ? other : one)],
]);

/** Sorts the sources by size. A sum of doubles depends on its order, and Redis starts with the smallest set. */
const smallestFirst = (sources: readonly Scores[]): readonly Scores[] => [...sources].sort((a, b) => a.size - b.size);

const union: Combine = function* (sources, aggregate) {
  const all = new LargeMap<number>();
  yield* forEachPaced(chained(smallestFirst(sources)), ([member, score]) => {
    const known = all.get(member);
    all.set(member, known === undefined ? orZero(score) : aggregate(known, orZero(score)));
  });
  return all;
};

const intersection: Combine = function* (sources, aggregate) {
  const [first = new LargeMap<number>(), ...others] = smallestFirst(sources);
  const common = new LargeMap<number>();
  yield* forEachPaced(first, ([member, score]) => {
    const scores = others.flatMap((other) => other.get(member) ?? []);
    if (scores.length < others.length) return;
    const total = scores.reduce((one, other) => aggregate(one, other), orZero(score));
    common.set(member, total);
  });
  return common;
};

const difference: Combine = function* ([first = new LargeMap<number>(), ...others]) {
  const left = new LargeMap<number>();
  yield* forEachPaced(first, ([member, score]) => others.some((other) => other.has(member)) || left.set(member, score));
  return left;
};

/** @param count The number of members that suffices. */
function* membersOf(keyspace: Keyspace, key: Buffer, count: number): Paced<ScoredMember[]> {
  const { found, of } = keyspace.ask({ type: 'inspect', key });
  if (!found) return [];
  if (of === 'zset') return yield* SortedSet.open(keyspace, key).slice(0, count);
  if (of !== 'set') throw wrongType();
  const members = count === Infinity ? yield* readAll(keyspace, key) : firstMembers(keyspace, key, count);
  return yield* mapPaced(members, (member) => ({ member, score: 1 }));
}

interface Combination {
  readonly keys: readonly Buffer[];
  readonly weights: readonly number[];
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
}

type Sources = Omit<Combination, 'withScores'>;

/** Describes a command, including which options may follow its keys. */
interface Form {
  readonly name: string;
  readonly combine: Combine;
  readonly hasWeights: boolean;
}

/** @param args The arguments from `numkeys` on. */
function parseCombination(args: readonly Buffer[], { name, hasWeights }: Form, stores: boolean): Combination {
  const count = integer(arg(args, 0));
  if (count < 1) throw new CommandError(`ERR at least 1 input key is needed for '${name}' command`);
  if (count > args.length - 1) throw syntaxError();
  let weights: readonly number[] = Array.from({ length: count }, () => 1);
  let aggregate = AGGREGATES.get('sum');
  let withScores = false;
  for (let at = 1 + count; at < args.length; at++) {
    const option = word(args, at);
    if (hasWeights && option === 'weights' && args.length - at > count) {
      weights = args.slice(at + 1, at + 1 + count).map(weightOf);
      at += count;
    } else if (hasWeights && option === 'aggregate') aggregate = AGGREGATES.get(word(args, ++at));
    else if (!stores && option === 'withscores') withScores = true;
    else throw syntaxError();
  }
  if (aggregate === undefined) throw syntaxError();
  return { keys: args.slice(1, 1 + count), weights, aggregate, withScores };
}

function weightOf(bytes: Buffer): number {
  const weight = parseDouble(bytes.toString('latin1'));
  if (weight === undefined) throw new CommandError('ERR weight value is not a float');
  return weight;
}

function* weightedScores(keyspace: Keyspace, key: Buffer, weight = 1, count = Infinity): Paced<Scores> {
  const scores = new LargeMap<number>();
  yield* forEachPaced(yield* membersOf(keyspace, key, count), ({ member, score }) =>
    scores.set(toLatin1(member), weight * score),
  );
  return scores;
}

function* combineInMemory(
  context: CommandContext,
  combine: Combine,
  { keys, weights, aggregate }: Sources,
): Paced<Scores> {
  const { keyspace } = context;
  // The sources of other partitions are then fetched together.
  for (const key of context.canBeStaged ? keys : []) {
    const { found, of } = keyspace.ask({ type: 'inspect', key });
    if (of === 'zset') yield* SortedSet.open(keyspace, key).readRanksAhead([[0, Infinity]]);
    else if (found && of !== 'set') throw wrongType();
    if (context.isPauseDue === true) yield;
  }
  const sources: Scores[] = [];
  for (const [i, key] of keys.entries()) {
    sources.push(yield* weightedScores(keyspace, key, weights[i]));
    if (context.isPauseDue === true) yield;
  }
  return yield* combine(sources, aggregate);
}

interface Source {
  readonly key: Buffer;
  readonly weight: number;
  readonly isSet: boolean;
  readonly size: number;
}

function describeSources(context: CommandContext, { keys, weights }: Sources): Paced<Source[]> {
  const { keyspace } = context;
  return mapRequests(context, keys.entries(), ([i, key]) => {
    const { of, fieldCount = 0 } = keyspace.ask({ type: 'inspect', key });
    const isSet = of === 'set';
    return { key, weight: weights[i] ?? 1, isSet, size: isSet ? fieldCount : SortedSet.open(keyspace, key).count };
  });
}

/** @param merge Returns a member's new score, or undefined to drop it. `score` is undefined if the source lacks it. */
function* mergeByLookups(
  context: CommandContext,
  totals: Scores,
  { key, isSet }: Source,
  merge: (total: number, score: number | undefined) => number | undefined,
): Paced<Scores> {
  const { keyspace } = context;
  const merged = new LargeMap<number>();
  for (const group of groupsOf(totals, ITEMS_PER_SLICE, Infinity, () => 0)) {
    const members = group.map(([member]) => SLAB.fromLatin1(member));
    const scores = isSet
      ? fieldValues(keyspace, key, members, 'set').map((found) => (found === null ? undefined : 1))
      : readScores(members, (names) => fieldValues(keyspace, key, names, 'zset'));
    for (const [at, [member, total]] of group.entries()) {
      const score = merge(total, scores[at]);
      if (score !== undefined) merged.set(member, score);
    }
    if (context.isPauseDue === true) yield;
  }
  return merged;
}

/**
 * Looks up the members of the smallest source in the others, so that a large source costs no more than a small one.
 * @param limit The result may be incomplete once it has this many members.
 */
function* intersectByLookups(context: CommandContext, sources: Sources, limit: number): Paced<Scores> {
  const [smallest, ...others] = (yield* describeSources(context, sources)).sort((a, b) => a.size - b.size);
  assert(smallest !== undefined, 'a command has a source');
  let common = new LargeMap<number>();
  for (const count of [...sampleSizes(limit, smallest.size), Infinity]) {
    const candidates = yield* weightedScores(context.keyspace, smallest.key, smallest.weight, count);
    common = yield* union([candidates], sources.aggregate);
    for (const other of others) {
      common = yield* mergeByLookups(context, common, other, (total, score) =>
        score === undefined ? undefined : sources.aggregate(total, other.weight * score),
      );
    }
    if (common.size >= limit) break;
  }
  return common;
}

/** Reads only the sources that are not larger than the first one, and looks up the remaining members in the others. */
function* subtractByLookups(context: CommandContext, sources: Sources): Paced<Scores> {
  const all = yield* describeSources(context, sources);
  const isLarger = ({ size }: Source): boolean => size > (all[0]?.size ?? 0);
  const keys = all.filter((source) => !isLarger(source)).map(({ key }) => key);
  let left = yield* combineInMemory(context, difference, { ...sources, keys });
  for (const other of all.filter(isLarger))
    left = yield* mergeByLookups(context, left, other, (total, score) => (score === undefined ? total : undefined));
  return left;
}

function scoresOf(context: CommandContext, combine: Combine, sources: Sources, limit = Infinity): Paced<Scores> {
  if (combine === union || !context.canBeStaged) return combineInMemory(context, combine, sources);
  return combine === intersection ? intersectByLookups(context, sources, limit) : subtractByLookups(context, sources);
}

function* combined(context: CommandContext, combine: Combine, sources: Sources): Paced<ScoredMember[]> {
  const scores = yield* scoresOf(context, combine, sources);
  return yield* sortPaced(
    yield* mapPaced(scores, ([member, score]) => ({ member: SLAB.fromLatin1(member), score })),
    inOrder,
  );
}

const combineHandler = (form: Form) =>
  function* (context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
    const combination = parseCombination(args, form, false);
    return yield* membersReply(yield* combined(context, form.combine, combination), combination.withScores);
  };

const storeHandler = (form: Form) =>
  function* (context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
    const combination = parseCombination(args.slice(1), form, true);
    return yield* store(context, form.name, arg(args, 0), yield* combined(context, form.combine, combination));
  };

function* intersectionCount(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const count = integer(arg(args, 0));
  if (count < 1) throw new CommandError("ERR at least 1 input key is needed for 'zintercard' command");
  if (count > args.length - 1) throw syntaxError();
  const options = args.slice(1 + count);
  if (options.length > 0 && (options.length !== 2 || word(options, 0) !== 'limit')) throw syntaxError();
  const limit = (options.length > 0 && integerAtLeast(0, arg(options, 1), "LIMIT can't be negative")) || Infinity;
  const keys = args.slice(1, 1 + count);
  const { size } = yield* scoresOf(context, intersection, { keys, weights: [], aggregate: Math.max }, limit);
  return Math.min(size, limit);
}

const OPTIONS = '[WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX]';
const KEYS = 'numkeys key [key ...]';

/** Defines two commands: one that returns the members and one that stores them. */
function pairOf(form: Form, summary: string, since: string): readonly CommandRow[] {
  const options = form.hasWeights ? ` ${OPTIONS}` : '';
  return [
    {
      name: form.name,
      arity: -3,
      flags: READ,
      keys: NO_KEYS,
      since: '6.2.0',
      findKeys: keysAfterNumkeys(0),
      usage: `${KEYS}${options} [WITHSCORES]`,
      summary,
      handler: combineHandler(form),
    },
    {
      name: `${form.name}store`,
      arity: -4,
      flags: WRITE,
      keys: ONE_KEY,
      since,
      usage: `destination ${KEYS}${options}`,
      summary: `Stores the result of ${form.name.toUpperCase()}, and returns its size`,
      findKeys: keysAfterNumkeys(1),
      storesResult: true,
      handler: storeHandler({ ...form, name: `${form.name}store` }),
    },
  ];
}

const ROWS: readonly CommandRow[] = [
  ...pairOf(
    { name: 'zunion', combine: union, hasWeights: true },
    'Returns the union of sorted sets; scores are summed unless AGGREGATE is given',
    '2.0.0',
  ),
  ...pairOf(
    { name: 'zinter', combine: intersection, hasWeights: true },
    'Returns the intersection of sorted sets',
    '2.0.0',
  ),
  ...pairOf(
    { name: 'zdiff', combine: difference, hasWeights: false },
    'Returns the members of the first sorted set that are in none of the others',
    '6.2.0',
  ),
  {
    name: 'zintercard',
    arity: -3,
    flags: READ,
    keys: NO_KEYS,
    since: '7.0.0',
    usage: `${KEYS} [LIMIT limit]`,
    summary: 'Returns the size of the intersection',
    findKeys: keysAfterNumkeys(0),
    handler: intersectionCount,
  },
];

export const SORTED_SET_COMBINING_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('zset', row));
