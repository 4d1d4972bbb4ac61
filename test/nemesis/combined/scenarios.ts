/**
 * Defines what the Redis clients of a combined run send. Each client is the only writer of its keys, so every reply is
 * known in advance, and a lost, repeated or reordered request changes one. Keys have no hash tags, so multi-key
 * requests span partitions.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { noise } from '../../support/noise.js';
import type { Decoded } from '../../support/redis-replies.js';

export type Call = readonly [command: readonly (string | number)[], expected: Decoded];

export interface Session {
  /** No earlier session has used these keys. */
  readonly keys: readonly [string, string, string, string];
  /** No other client uses this database. */
  readonly database: number;
  /** Sends the calls as one pipeline, and rejects unless all replies are as expected. */
  readonly send: (...calls: Call[]) => Promise<void>;
  /** Does the same on a second connection to the same node. */
  readonly sendOther: (...calls: Call[]) => Promise<void>;
}

export interface Scenario {
  /** The mean pause between two steps. */
  readonly thinkMs: number;
  /** @param n The number of the step within the session, from 1. */
  readonly step: (session: Session, n: number) => Promise<void>;
}

export const MIB = 1 << 20;
/** Two lists of this many documents exceed `maxTransactionBytes`, so their transaction runs as a staged batch. */
const LARGE_ELEMENTS = 3_000;
/** Two sets of each of this many keys form bulk sets, since a cluster has fewer partitions (I157). */
const RUN_KEYS = 100;
const SCRIPT = `return {redis.call('INCR', KEYS[1]), redis.call('HINCRBY', KEYS[2], 'n', 1)}`;

/** Returns a value that dictionary compression shrinks. */
export function document(n: number): string {
  const lines = [1, 2, 3].map((line) => ({ article: (n * 7_919 * line) % 100_000, state: 'ready for dispatch' }));
  return JSON.stringify({ order: n, currency: 'EUR', delivery: 'standard parcel', lines });
}

export function largeValue(n: number): string {
  return noise(n, MIB / 2).toString('hex');
}

export function runKeysOf(prefix: string): string[] {
  return Array.from({ length: RUN_KEYS }, (_, i) => `${prefix}:${i}`);
}

function multi(...calls: Call[]): Call[] {
  const queued = calls.map(([command]): Call => [command, 'QUEUED']);
  return [[['MULTI'], 'OK'], ...queued, [['EXEC'], calls.map(([, expected]) => expected)]];
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  pipeline: {
    thinkMs: 250,
    step: ({ keys: [counter, list], send }, n) => {
      const numbers = [4 * n - 3, 4 * n - 2, 4 * n - 1, 4 * n];
      const writes = numbers.flatMap((number, i): Call[] => [
        [['INCR', counter], number],
        [['RPUSH', list, document(number)], i + 1],
      ]);
      return send(...writes, [['GET', counter], `${4 * n}`], [['LPOP', list, 9], numbers.map(document)]);
    },
  },
  // A set that is lost, repeated late, or overtaken by the next command for its key changes what is read.
  'run-of-sets': {
    thinkMs: 1_500,
    step: ({ keys: [prefix], send }, n) => {
      const keys = runKeysOf(prefix);
      const setAll = (value: number): Call[] => keys.map((key) => [['SET', key, value], 'OK']);
      const incremented = keys.filter((_, i) => i % 10 === n % 10);
      return send(
        ...setAll(-n),
        ...setAll(n),
        ...incremented.map((key): Call => [['INCR', key], n + 1]),
        [['MGET', ...keys], keys.map((key) => `${incremented.includes(key) ? n + 1 : n}`)],
        [['DEL', ...keys], keys.length],
      );
    },
  },
  script: {
    thinkMs: 600,
    step: ({ keys: [a, b, c], send }, n) =>
      send(
        [
          ['EVAL', SCRIPT, 2, a, b],
          [n, n],
        ],
        [['EVAL', `return redis.call('INCR', KEYS[1])`, 1, c], n],
      ),
  },
  watch: {
    thinkMs: 1_000,
    step: async ({ keys: [a, b, c], send, sendOther }, n) => {
      await send([['WATCH', a, b], 'OK'], [['GET', a], n === 1 ? null : `${n - 1}`]);
      await send(...multi([['INCR', a], n], [['INCR', b], n]));
      if (n % 4 !== 0) return;
      await send([['WATCH', c], 'OK']);
      await sendOther([['INCR', c], n / 4]);
      await send([['MULTI'], 'OK'], [['INCR', a], 'QUEUED'], [['EXEC'], null]);
    },
  },
  // All four keys are equal at any time, which backups must show too.
  'cross-slot': {
    thinkMs: 1_000,
    step: ({ keys, send }, n) =>
      send(
        [['MGET', ...keys], keys.map(() => (n === 1 ? null : `${10 * n - 9}`))],
        [['MSET', ...keys.flatMap((key) => [key, 10 * n])], 'OK'],
        ...multi(...keys.map((key): Call => [['INCR', key], 10 * n + 1])),
      ),
  },
  'blocking-pop': {
    thinkMs: 500,
    step: async ({ keys: [queue, empty, taken], send, sendOther }, n) => {
      const [first, second] = [document(2 * n), document(2 * n + 1)];
      await Promise.all([
        send(
          [
            ['BLPOP', empty, queue, 0],
            [queue, first],
          ],
          [['BLMOVE', queue, taken, 'LEFT', 'RIGHT', 0], second],
        ),
        // The push sometimes races with the pop, and sometimes finds it blocked.
        pause((n % 3) * 20).then(() => sendOther([['RPUSH', queue, first, second], 2])),
      ]);
      await send([['LPOP', taken, 9], [second]]);
    },
  },
  'large-reply': {
    thinkMs: 12_000,
    step: async ({ keys: [key], send }, n) => {
      const value = largeValue(n);
      await send([['SET', key, value, 'NX'], 'OK']);
      await send([['GETDEL', key], value]);
    },
  },
  staged: {
    thinkMs: 20_000,
    step: async ({ keys: [a, b, counter], send }, n) => {
      const elements = Array.from({ length: LARGE_ELEMENTS }, (_, i) => document(n + i));
      const pushes = [a, b].map((key): Call => [['RPUSH', key, ...elements], LARGE_ELEMENTS]);
      await send(...multi(...pushes, [['INCR', counter], n], [['LLEN', a], LARGE_ELEMENTS]));
      await send([['LRANGE', a, -3, -1], elements.slice(-3)], [['LLEN', b], LARGE_ELEMENTS], [['DEL', a, b], 2]);
    },
  },
  flush: {
    thinkMs: 12_000,
    step: async ({ keys, database, send }, n) => {
      if (n === 1) await send([['SELECT', database], 'OK']);
      // A flush that is repeated late removes the keys of the previous step.
      await send(
        [['EXISTS', ...keys], n === 1 ? 0 : keys.length],
        [['FLUSHDB'], 'OK'],
        ...keys.map((key): Call => [['INCR', key], 1]),
      );
    },
  },
};
