/** The commands of the sweep, for each route of src/redis/exec/plan-route.ts. */
import type { Route } from '../../../src/redis/exec/plan-route.js';
import type { Decoded } from '../../support/redis-replies.js';

/**
 * In a command, `A` and `B` are new keys of different nodes in ecc mode. `A` belongs to the leader in raft mode.
 * The commands of a list are sent as one pipeline.
 */
export interface SweptCase {
  /** Whether the client is connected to the node of `A`, to that of `B`, or to the third. */
  readonly at: 0 | 1 | 2;
  readonly setup: readonly string[];
  /** Prepares the client's own connection. */
  readonly mode?: string;
  /** The last one takes the route, and its reply is judged. */
  readonly commands: readonly string[];
  readonly reply: Decoded;
  /** These read the state, which is `before` or `after`. */
  readonly reads: readonly string[];
  readonly before: readonly Decoded[];
  readonly after: readonly Decoded[];
}

const LARGE = 'v'.repeat(1_100_000);
const STRINGS = { setup: ['SET A 1', 'SET B 2'], reads: ['GET A', 'GET B'], before: ['1', '2'] };
const READ = { ...STRINGS, after: STRINGS.before };
const LISTS = { setup: ['RPUSH A x y'], reads: ['LRANGE A 0 -1', 'LRANGE B 0 -1'], before: [['x', 'y'], []] };
const INCR_TWICE = "redis.pcall('INCR',KEYS[1])return(redis.call('INCR',KEYS[#KEYS]))";
const OTHER_SETS = Array.from({ length: 40 }, (_, i) => `SET A:${i} 5`);

export const CASES: Readonly<Record<Route['type'], readonly SweptCase[]>> = {
  request: [
    { ...STRINGS, at: 0, commands: ['INCR A'], reply: 2, after: ['2', '2'] },
    { ...STRINGS, at: 1, commands: ['INCR A'], reply: 2, after: ['2', '2'] },
    { ...STRINGS, at: 0, commands: ['SET A 5'], reply: 'OK', after: ['5', '2'] },
    { ...STRINGS, at: 1, commands: ['SET A 5 GET PX 9000000'], reply: '1', after: ['5', '2'] },
    { ...STRINGS, at: 1, commands: [...OTHER_SETS, 'SET A 5'], reply: 'OK', after: ['5', '2'] },
    { ...READ, at: 0, commands: ['GET A'], reply: '1' },
    { ...READ, at: 1, commands: ['GET A'], reply: '1' },
    { ...READ, at: 1, commands: ['SET A:0 5', 'GET A:0', 'INCR A:0', 'GET A'], reply: '1' },
    {
      ...STRINGS,
      at: 1,
      commands: [`SET A ${LARGE}`],
      reply: 'OK',
      reads: ['STRLEN A'],
      before: [1],
      after: [LARGE.length],
    },
    { ...READ, at: 1, setup: [...READ.setup, `SET A:0 ${LARGE}`], commands: ['GET A:0'], reply: LARGE },
  ],
  direct: [{ ...READ, at: 1, commands: ['MGET A'], reply: ['1'] }],
  single: [
    { ...LISTS, at: 0, commands: ['LPOP A'], reply: 'x', after: [['y'], []] },
    { ...LISTS, at: 1, commands: ['RPUSH A z'], reply: 3, after: [['x', 'y', 'z'], []] },
    { ...LISTS, at: 1, commands: ['LINDEX A 1'], reply: 'y', after: LISTS.before },
  ],
  'no-touch': [{ ...READ, at: 1, mode: 'CLIENT NO-TOUCH ON', commands: ['GET A'], reply: '1' }],
  keyless: [
    { ...READ, at: 0, commands: ['ZUNION 0 A'], reply: "-ERR at least 1 input key is needed for 'zunion' command" },
  ],
  'one-step': [
    { ...STRINGS, at: 0, commands: ['DEL A B'], reply: 2, after: [null, null] },
    { ...STRINGS, at: 0, commands: ['MSET A 3 B 4'], reply: 'OK', after: ['3', '4'] },
    { ...READ, at: 2, commands: ['EXISTS A B'], reply: 2 },
    { ...LISTS, at: 2, commands: ['LMOVE A B LEFT LEFT'], reply: 'x', after: [['y'], ['x']] },
  ],
  staged: [
    {
      ...STRINGS,
      at: 0,
      commands: [`MSET A ${LARGE} B 44`],
      reply: 'OK',
      reads: ['STRLEN A', 'STRLEN B'],
      before: [1, 1],
      after: [LARGE.length, 2],
    },
  ],
  connection: [
    { ...READ, at: 2, commands: ['MGET A B'], reply: ['1', '2'] },
    { ...STRINGS, at: 2, commands: ['RENAME A B'], reply: 'OK', after: [null, '1'] },
    { ...STRINGS, at: 0, commands: ['WATCH A', 'MULTI', 'INCR A', 'INCR B', 'EXEC'], reply: [2, 3], after: ['2', '3'] },
    { ...STRINGS, at: 1, commands: [`EVAL ${INCR_TWICE} 1 A`], reply: 3, after: ['3', '2'] },
    { ...STRINGS, at: 1, commands: [`EVAL ${INCR_TWICE} 2 A B`], reply: 3, after: ['2', '3'] },
    { ...LISTS, at: 1, commands: ['BLMOVE A A:0 LEFT LEFT 5'], reply: 'x', after: [['y'], []] },
    { ...READ, at: 1, commands: ['KEYS none'], reply: [] },
  ],
};
