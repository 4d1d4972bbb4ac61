/** Lists the cases in which dcache is known to differ from Redis. The test fails for an entry that no longer differs. */
import type { Mode } from '../../../src/base/ids.js';
import type { Context } from './cases.js';
import type { Aspect } from './observe.js';

/** An omitted selector selects everything. */
export interface KnownDifference {
  readonly reason: string;
  /** Commands as in rows.ts, without their preparation. Each must differ in at least one of the selected cases. */
  readonly commands?: readonly string[];
  readonly aspects: readonly Aspect[];
  readonly states?: RegExp;
  readonly contexts?: readonly Context[];
  readonly mode?: Mode;
  /** Matches the output of `redis-server --version`. */
  readonly server?: RegExp;
  /** Set if the difference depends on timing, so that a run may not show it. */
  readonly isIntermittent?: true;
}

const REDIS_7_0 = /v=7\.0\./;
const VALKEY_9 = /^Valkey .*v=9\./;
const SET_IN_THE_PAST = ['SET K v PXAT 1', 'SET K v EXAT 1 GET'];

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  // dcache differs from both Redis 7.0 and Valkey 9.
  {
    reason: 'MSET writes its second key first while the first waits for an earlier write',
    commands: ['MSET K 1 O 2'],
    aspects: ['events'],
    contexts: ['pipelined'],
    isIntermittent: true,
  },

  // dcache follows RedisJSON where Kvrocks differs from it.
  {
    reason: 'Kvrocks replies with null instead of an error for a missing key',
    commands: [
      'JSON.CLEAR K $.*',
      'JSON.TOGGLE K $.b',
      'JSON.ARRINSERT K $.a 1 4',
      'JSON.ARRINDEX K $.a 2',
      'JSON.ARRLEN K $.a',
      'JSON.OBJKEYS K $',
    ],
    aspects: ['reply'],
    states: /^missing/,
  },

  // dcache follows Valkey 9 where Redis 7.0 differs from it.
  {
    reason: 'Redis 7.0 refuses these blocking commands in a script',
    commands: [
      'BLPOP O K 0.01',
      'BRPOP K 0.01',
      'BLMOVE K O RIGHT LEFT 0.01',
      'BRPOPLPUSH K K 0.01',
      'BZPOPMIN O K 0.01',
      'BZPOPMAX K 0.01',
      'XREAD BLOCK 10 STREAMS K 0',
      'XREADGROUP GROUP g ann BLOCK 10 NOACK STREAMS K >',
    ],
    aspects: ['reply', 'contents', 'events', 'new'],
    contexts: ['script'],
    server: REDIS_7_0,
  },
  {
    reason: 'Redis 7.0 creates a consumer only when it gets an entry',
    commands: ['XREADGROUP GROUP g ben STREAMS K >', 'XCLAIM K g ben 0 9-1 JUSTID'],
    aspects: ['contents', 'events'],
    states: /^stream/,
    server: REDIS_7_0,
  },
  {
    reason: 'Redis 7.0 has no field inactive',
    commands: ['XINFO CONSUMERS K g'],
    aspects: ['reply'],
    states: /^stream/,
    server: REDIS_7_0,
  },
  {
    reason: 'for an expiry time in the past Redis 7.0 publishes set, expire and expired, and Valkey 9 only expired',
    commands: SET_IN_THE_PAST,
    aspects: ['events'],
    server: REDIS_7_0,
  },
  {
    reason: 'Redis 7.0 publishes del instead of expired for an expiry time in the past',
    commands: ['GETEX K PXAT 1', 'EXPIRE K -1', 'PEXPIREAT K 1'],
    aspects: ['events'],
    server: REDIS_7_0,
  },
  {
    reason: 'Redis 7.0 creates a key whose expiry time is in the past',
    commands: SET_IN_THE_PAST,
    aspects: ['new'],
    states: /^missing/,
    server: REDIS_7_0,
  },

  // dcache follows Redis 7.0 where Valkey 9 differs from it.
  {
    reason: 'Valkey 9 aborts a transaction that contains WATCH',
    commands: ['WATCH K'],
    aspects: ['reply', 'events', 'new'],
    contexts: ['multi+string', 'multi+list', 'watch'],
    server: VALKEY_9,
  },
];
