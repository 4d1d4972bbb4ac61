/** Defines the floods of a combined run, and finds the failovers that they have caused. This module is pure. */
import type { Mode } from '../../../src/base/ids.js';
import type { Decoded } from '../../support/redis-replies.js';
import type { FloodCommand } from '../faults.js';
import type { Timeline } from '../timeline.js';
import type { Call } from './scenarios.js';

/** The clients of a flood share their keys, so some replies are known only by their shape. */
export type LooseCall = readonly [command: Call[0], expected: Decoded | ((reply: Decoded) => boolean)];

interface Flood {
  /** It is idempotent, because each flood repeats it. */
  readonly setUp: readonly LooseCall[];
  readonly pipeline: readonly LooseCall[];
}

export const FLOOD_CLIENTS = 50;
/** On two cores, the last pipelines of a deeper flood would take most of the time that counts as a hang. */
const DEPTH = 4;
const SCRIPT = `local n = 0 for i = 1, 20000 do n = n + i % 7 end return redis.call('INCRBY', KEYS[1], n)`;

const range = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
const scored = (count: number, from: number): (string | number)[] =>
  range(count, (i) => [(i * 7_919) % 10_007, `member:${from + i}`]).flat();
const keysOf = (part: number): string[] => range(100, (i) => `flood:key:${part}:${i}`);
const isNumber = (reply: Decoded): boolean => typeof reply === 'number';
const has100Members = (reply: Decoded): boolean => Array.isArray(reply) && new Set(reply).size === 100;

export const FLOODS: Readonly<Record<FloodCommand, Flood>> = {
  SRANDMEMBER: {
    setUp: range(20, (part) => [['SADD', 'flood:set', ...range(500, (i) => 500 * part + i)], isNumber]),
    pipeline: range(DEPTH, () => [['SRANDMEMBER', 'flood:set', 100], has100Members]),
  },
  ZUNIONSTORE: {
    setUp: range(2, (i) => [['ZADD', `{flood}${i}`, ...scored(300, 150 * i)], isNumber]),
    pipeline: range(DEPTH, (i) => [['ZUNIONSTORE', `{flood}union:${i}`, 2, '{flood}0', '{flood}1'], 450]),
  },
  ZADD: {
    setUp: [],
    // Each key gets two sets of scores in turn, so that the commands keep writing without filling the memory.
    pipeline: range(DEPTH, (i) => [['ZADD', `flood:board:${i >> 1}`, ...scored(500, i)], isNumber]),
  },
  MGET: {
    setUp: range(DEPTH, (i) => [['MSET', ...keysOf(i).flatMap((key) => [key, key])], 'OK']),
    pipeline: range(DEPTH, (i) => [['MGET', ...keysOf(i)], keysOf(i)]),
  },
  EVAL: { setUp: [], pipeline: range(DEPTH, (i) => [['EVAL', SCRIPT, 1, `flood:sum:${i % 3}`], isNumber]) },
};

/**
 * Returns the lines of a node's log that report a removal from a group or, in raft mode, an election, during a flood
 * and no other fault. Status reports would miss a node that rejoins quickly.
 */
export function failoversByFloods(log: string, mode: Mode, timeline: Timeline, timeOriginMs: number): string[] {
  const pattern = mode === 'ecc' ? /"change":"remove"/ : /"role":"leader","term":(\d+)/;
  let lastTerm: string | undefined;
  return log.split('\n').filter((line) => {
    const [match, term] = pattern.exec(line) ?? [];
    if (match === undefined || (term !== undefined && term === lastTerm)) return false;
    lastTerm = term;
    const { time, member } = JSON.parse(line) as { time: string; member?: string };
    const atMs = Date.parse(time) - timeOriginMs;
    const episodes = timeline.during({ fromMs: atMs, untilMs: atMs });
    const hasOtherCause = episodes.some(({ kind, impaired }) => {
      // A planned removal explains only that of its own node.
      if (kind === 'membership' && member !== undefined) return impaired.includes(member);
      return impaired.length > 0 || kind === 'reset';
    });
    return !hasOtherCause && episodes.some(({ kind }) => kind === 'flood');
  });
}
