/**
 * Implements LCS by dynamic programming. It keeps one row of lengths, and one bit per cell for the way back. Of several
 * longest subsequences it returns the same one as Redis.
 */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import {
  arg,
  type Command,
  CommandError,
  integer,
  syntaxError,
  toCommand,
  unlessWrongType,
  word,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import type { CommandContext } from '../../spec/handler.js';

const CELLS_PER_PIECE = 256 * 1024;
/** A cell takes about as long as this many bytes of other commands. */
const CELL_BYTES = 4;

/** Bytes that are adjacent in both strings, with their offset in each. */
interface Match {
  offsetA: number;
  offsetB: number;
  length: number;
}

/** Returns the matches of a longest common subsequence, last one first. */
function* matchesOf(a: Uint8Array, b: Uint8Array): Paced<Match[]> {
  const cells = a.length * b.length;
  if (cells === 0) return [];
  // The limit on cells keeps the shorter string, and so every length, below 2^16.
  const row = new Uint16Array(b.length);
  const skipsA = new Uint8Array(Math.ceil(cells / 8));
  for (let i = 0, cell = 0; i < a.length; i++) {
    const byte = a[i];
    for (let j = 0, left = 0, diagonal = 0; j < b.length; j++) {
      const above = row[j] ?? 0;
      if (byte === b[j]) left = diagonal + 1;
      else if (above > left) {
        left = above;
        skipsA[cell >>> 3] = (skipsA[cell >>> 3] ?? 0) | (1 << (cell & 7));
      }
      row[j] = left;
      diagonal = above;
      if (++cell % CELLS_PER_PIECE === 0) yield;
    }
  }
  const matches: Match[] = [];
  for (let i = a.length - 1, j = b.length - 1, steps = 1; i >= 0 && j >= 0; steps++) {
    const cell = i * b.length + j;
    if (a[i] === b[j]) {
      const next = matches.at(-1);
      const joined = next?.offsetA === i + 1 && next.offsetB === j + 1 ? matches.pop() : undefined;
      matches.push({ offsetA: i--, offsetB: j--, length: 1 + (joined?.length ?? 0) });
    } else if (((skipsA[cell >>> 3] ?? 0) & (1 << (cell & 7))) !== 0) i--;
    else j--;
    if (steps % CELLS_PER_PIECE === 0) yield;
  }
  return matches;
}

function* lcs(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [a, b] = args
    .slice(0, 2)
    .map((key) => unlessWrongType(() => context.keyspace.ask({ type: 'get', key }).value ?? EMPTY_BYTES));
  if (!a || !b) throw new CommandError('ERR The specified keys must contain string values');
  const options = new Set<string>();
  let minLength = 0;
  for (let at = 2; at < args.length; at++) {
    const option = word(args, at);
    if (option === 'minmatchlen') minLength = integer(arg(args, ++at));
    else if (['len', 'idx', 'withmatchlen'].includes(option)) options.add(option);
    else throw syntaxError();
  }
  if (options.has('len') && options.has('idx'))
    throw new CommandError('ERR LEN cannot be combined with IDX, which also returns the length');
  if (a.length * b.length > LIMITS.maxLcsCells)
    throw new CommandError(`ERR the product of the two lengths exceeds ${LIMITS.maxLcsCells}`);
  context.charge?.(CELL_BYTES * a.length * b.length);
  const matches = yield* matchesOf(a, b);
  const common = Buffer.concat(matches.map(({ offsetA, length }) => a.subarray(offsetA, offsetA + length)).reverse());
  if (!options.has('idx')) return options.has('len') ? common.length : common;
  const listed = matches
    .filter(({ length }) => length >= minLength)
    .map(({ offsetA, offsetB, length }) => [
      [offsetA, offsetA + length - 1],
      [offsetB, offsetB + length - 1],
      ...(options.has('withmatchlen') ? [length] : []),
    ]);
  return {
    type: 'map',
    entries: [
      ['matches', listed],
      ['len', common.length],
    ],
  };
}

export const LCS_COMMAND: Command = toCommand('string', {
  name: 'lcs',
  arity: -3,
  flags: ['readonly'],
  keys: [1, 2, 1],
  since: '7.0.0',
  usage: 'key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]',
  summary: 'Returns the longest common subsequence of two strings',
  handler: lcs,
});
