/** Defines the workloads of `npm run bench -- workloads`: common uses of each command family, and the costliest ones. */
import { Prng } from '../../../src/base/prng.js';
import { SyntheticValues } from '../compression/synthetic-values.js';

export type Words = readonly [name: string, ...args: (string | number | Buffer)[]];

export interface Workload {
  readonly fill: () => readonly Words[];
  /** Returns the commands that a client sends together. Each counts as a request. */
  readonly next: () => readonly Words[];
}

const KEYS = 10_000;
const VALUE = 'v'.repeat(100);
const SCRIPT = "local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 60) return n";

const prng = new Prng(1);
const times = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));
const anyKey = (count = KEYS): string => `key:${prng.below(count)}`;
const members = (count: number, first = 0): string[] => times(count, (i) => `member:${first + i}`);
const scored = (count: number): (string | number)[] => members(count).flatMap((member) => [prng.below(1e6), member]);
const withValues = (names: readonly string[]): string[] => names.flatMap((name) => [name, VALUE]);

const nothing = (): Words[] => [];
const strings = (): Words[] => times(KEYS, (i) => ['set', `key:${i}`, VALUE]);
const hashes = (): Words[] => times(1_000, (i) => ['hset', `key:${i}`, ...withValues(members(5))]);

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  GET: { fill: strings, next: () => [['get', anyKey()]] },
  SET: { fill: nothing, next: () => [['set', anyKey(), VALUE]] },
  'MGET of 10 keys': { fill: strings, next: () => [['mget', ...times(10, () => anyKey())]] },
  'MGET of 100 keys': { fill: strings, next: () => [['mget', ...times(100, () => anyKey())]] },
  'MSET of 10 keys': { fill: nothing, next: () => [['mset', ...withValues(times(10, () => anyKey()))]] },
  'MULTI over 3 keys': {
    fill: nothing,
    next: () => [['multi'], ...times(3, (): Words => ['incr', anyKey()]), ['exec']],
  },
  'SCAN of 500 keys': { fill: strings, next: () => [['scan', 0, 'count', 500]] },
  'HGETALL of 5 fields': { fill: hashes, next: () => [['hgetall', anyKey(1_000)]] },
  'HEXPIRE of 5 fields': { fill: hashes, next: () => [['hexpire', anyKey(1_000), 3_600, 'fields', 5, ...members(5)]] },
  'LPUSH and RPOP': {
    fill: nothing,
    next: () => [
      ['lpush', anyKey(100), VALUE],
      ['rpop', anyKey(100)],
    ],
  },
  'SRANDMEMBER of 100 in 10,000': {
    fill: () => [['sadd', 'set', ...members(10_000)]],
    next: () => [['srandmember', 'set', 100]],
  },
  'SINTER of 10 and 100': {
    fill: () => [
      ['sadd', 'small', ...members(10)],
      ['sadd', 'large', ...members(100)],
    ],
    next: () => [['sinter', 'large', 'small']],
  },
  'ZADD of 100 members': { fill: nothing, next: () => [['zadd', anyKey(100), ...scored(100)]] },
  'XADD with MAXLEN': { fill: nothing, next: () => [['xadd', anyKey(1_000), 'maxlen', 10, '*', 'body', VALUE]] },
  SETBIT: { fill: nothing, next: () => [['setbit', anyKey(), prng.below(1_024), prng.below(2)]] },
  'BITCOUNT of 1 MB': { fill: () => [['set', 'bits', Buffer.alloc(1e6, 'bits')]], next: () => [['bitcount', 'bits']] },
  'PFMERGE of 3 keys': {
    fill: () => times(3, (i) => ['pfadd', `day:${i}`, ...members(100, 50 * i)]),
    next: () => [['pfmerge', 'week', ...times(3, (i) => `day:${i}`)]],
  },
  'EVAL of a rate limiter': { fill: nothing, next: () => [['eval', SCRIPT, 1, anyKey()]] },
};

const synthetic = new SyntheticValues(1);
const ORDERS = times(KEYS, () => synthetic.next('rest'));
const texts = (): Words[] => ORDERS.map((order, i) => ['set', `key:${i}`, order]);
const documents = (): Words[] => ORDERS.map((order, i) => ['json.set', `key:${i}`, '$', order]);

export const JSON_WORKLOADS: Readonly<Record<string, Workload>> = {
  GET: { fill: texts, next: () => [['get', anyKey()]] },
  'JSON.GET': { fill: documents, next: () => [['json.get', anyKey(), '$']] },
  SET: { fill: texts, next: () => [['set', anyKey(), prng.pick(ORDERS)]] },
  'JSON.SET': { fill: documents, next: () => [['json.set', anyKey(), '$', prng.pick(ORDERS)]] },
  'JSON.SET of a path': { fill: documents, next: () => [['json.set', anyKey(), '$.data.seen', prng.below(1e6)]] },
};
