/**
 * Resolves which members of a sorted set a command refers to: by rank, by score or, for equal scores, by their bytes.
 */
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import type { SortedSet } from '../../../core/types/sorted-set.js';
import { arg, CommandError, integer, syntaxError, word } from '../../definition/command.js';
import { parseDouble } from '../../resp/doubles.js';

/** A half-open range of ranks. It is empty unless `to` is greater than `from`. */
export type RankRange = readonly [from: number, to: number];
export type Range = (set: SortedSet) => RankRange;
export type RangeKind = 'rank' | 'score' | 'lex';

const ZERO = Uint8Array.of(0);

/**
 * Parses an inclusive rank range, in which negative ranks count from the end.
 * @param isReversed Whether the highest score comes first.
 */
function byRank(first: Buffer, last: Buffer, isReversed: boolean): Range {
  const start = integer(first);
  const end = integer(last);
  return ({ count }) => {
    const from = Math.max(0, start < 0 ? count + start : start);
    const to = Math.min(count, (end < 0 ? count + end : end) + 1);
    return isReversed ? [count - to, count - from] : [from, to];
  };
}

interface Bound<Value> {
  readonly value: Value;
  readonly isExclusive: boolean;
}

function scoreBound(bytes: Buffer): Bound<number> {
  const given = bytes.toString('latin1');
  const isExclusive = given.startsWith('(');
  const text = isExclusive ? given.slice(1) : given;
  const value = text === '' ? 0 : parseDouble(text);
  if (value === undefined) throw new CommandError('ERR min or max is not a float');
  return { value, isExclusive };
}

function byScore(lower: Buffer, upper: Buffer): Range {
  const [min, max] = [scoreBound(lower), scoreBound(upper)];
  return (set) => {
    const from = set.rankOfScore(min.value, min.isExclusive);
    return [from, set.rankOfScore(max.value, !max.isExclusive)];
  };
}

/** Parses a lexicographic bound: before all members, after all members, or a specific member. */
function lexBound(bytes: Buffer): '-' | '+' | Bound<Buffer> {
  const text = bytes.toString('latin1');
  if (text === '-' || text === '+') return text;
  if (!text.startsWith('(') && !text.startsWith('[')) {
    throw new CommandError('ERR min or max not valid string range item');
  }
  return { value: bytes.subarray(1), isExclusive: text.startsWith('(') };
}

function byLex(lower: Buffer, upper: Buffer): Range {
  const [min, max] = [lexBound(lower), lexBound(upper)];
  return (set) => {
    const rankOf = (bound: typeof min, isLast: boolean): number => {
      if (typeof bound === 'string') return bound === '-' ? 0 : set.count;
      const isAfter = bound.isExclusive !== isLast;
      return rankOfMember(set, concatBytes([bound.value, isAfter ? ZERO : EMPTY_BYTES]));
    };
    return [rankOf(min, false), rankOf(max, true)];
  };
}

/**
 * Returns the number of members that sort before `member` by their bytes. If scores differ, they must be in the same
 * order as the bytes; otherwise the result is unspecified, as in Redis.
 */
function rankOfMember(set: SortedSet, member: Uint8Array): number {
  const first = set.at(0);
  const last = set.at(set.count - 1);
  if (first === undefined || last === undefined) return 0;
  if (first.score === last.score) return set.rankOf({ score: first.score, member });
  let [low, high] = [0, set.count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const found = set.at(middle);
    if (found !== undefined && Buffer.compare(found.member, member) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param isReversed Whether ranks count from the highest score. */
export function rangeOf(kind: RangeKind, min: Buffer, max: Buffer, isReversed = false): Range {
  if (kind === 'rank') return byRank(min, max, isReversed);
  return kind === 'score' ? byScore(min, max) : byLex(min, max);
}

export const sizeOf = (ranks: RankRange): number => Math.max(0, ranks[1] - ranks[0]);

export interface RangeQuery {
  readonly withScores: boolean;
  readonly range: Range;
  readonly isReversed: boolean;
  /** The arguments of LIMIT. A negative limit means all. */
  readonly offset: number;
  readonly limit: number;
}

/** The options that a command's name already implies. */
export interface RangeForm {
  readonly kind?: RangeKind;
  readonly isReversed?: boolean;
  /** Whether the result is stored. */
  readonly stores?: boolean;
}

export function rangeQuery(args: readonly Buffer[], form: RangeForm): RangeQuery {
  let { kind, isReversed } = form;
  let withScores = false;
  let offset = 0;
  let limit = -1;
  const start = form.stores === true ? 2 : 1;
  for (let i = start + 2; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'withscores' && form.stores !== true) withScores = true;
    else if (option === 'limit' && i + 2 < args.length) {
      [offset, limit] = [integer(arg(args, i + 1)), integer(arg(args, i + 2))];
      i += 2;
    } else if (option === 'rev' && isReversed === undefined) isReversed = true;
    else if (option === 'bylex' && kind === undefined) kind = 'lex';
    else if (option === 'byscore' && kind === undefined) kind = 'score';
    else throw syntaxError();
  }
  kind ??= 'rank';
  if (limit !== -1 && kind === 'rank') {
    throw syntaxError('LIMIT is only supported in combination with either BYSCORE or BYLEX');
  }
  if (withScores && kind === 'lex') {
    throw syntaxError('WITHSCORES not supported in combination with BYLEX');
  }
  const first = arg(args, start);
  const last = arg(args, start + 1);
  const isDescending = isReversed === true && kind !== 'rank';
  const range = isDescending ? rangeOf(kind, last, first) : rangeOf(kind, first, last, isReversed);
  return { withScores, range, offset, limit, isReversed: isReversed === true };
}

/** Returns the ranks that a query selects. */
export function ranksIn(set: SortedSet, { range, offset, limit, isReversed }: RangeQuery): RankRange {
  const ranks = range(set);
  const size = sizeOf(ranks);
  const skipped = offset < 0 ? size : Math.min(offset, size);
  const taken = limit < 0 ? size - skipped : Math.min(limit, size - skipped);
  return isReversed
    ? [ranks[1] - skipped - taken, ranks[1] - skipped]
    : [ranks[0] + skipped, ranks[0] + skipped + taken];
}
