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
    reason: 'creating a hash or set also publishes del',
    commands: [
      'HSET K a 1',
      'HSET K a 2 z 3',
      'HMSET K z 1',
      'HSETNX K a 2',
      'HINCRBY K a 1',
      'HINCRBY K b 1',
      'HINCRBYFLOAT K a 0.5',
      'SADD K a',
      'SADD K a z',
    ],
    aspects: ['events'],
    states: /^missing/,
    contexts: ['multi+list', 'script'],
  },
  {
    reason: 'removing the last field or member publishes no del',
    commands: ['HDEL K a', 'HDEL K a b c', 'SREM K a', 'SREM K a b c'],
    aspects: ['events'],
    states: /^(hash|set)/,
    contexts: ['multi+list', 'script'],
  },
  {
    reason: 'after WATCH, an invalid argument fails EXEC as a whole instead of its one command',
    commands: ['SET K v EX 0'],
    aspects: ['reply'],
    contexts: ['watch'],
  },
  {
    reason:
      'an expiry time in the past publishes set and del; Redis 7.0 has set, expire and expired, and Valkey 9 no set',
    commands: SET_IN_THE_PAST,
    aspects: ['events'],
  },
  {
    reason:
      'RESTORE publishes set, hset, expire or del, where Redis has only restore, or only del for an expired payload',
    commands: [
      'RESTORE K 0 <string>',
      'RESTORE K 9000000 <hash> REPLACE',
      'RESTORE K 0 <list> REPLACE',
      'RESTORE K 1 <string> REPLACE ABSTTL',
    ],
    aspects: ['events'],
  },
  {
    reason: 'MSET writes its second key first while the first waits for an earlier write',
    commands: ['MSET K 1 O 2'],
    aspects: ['events'],
    contexts: ['pipelined'],
    isIntermittent: true,
  },
  {
    reason: 'the events of a script in a transaction come after those of the commands that follow it',
    commands: ["EVAL return(redis.call('DEL',KEYS[1])) 1 K"],
    aspects: ['events'],
    contexts: ['multi+list'],
    mode: 'raft',
  },
  {
    reason: 'overwriting the destination publishes new',
    commands: [
      'SUNIONSTORE O K',
      'SUNIONSTORE K O',
      'SUNIONSTORE K K',
      'SINTERSTORE K K O',
      'ZRANGESTORE K K 0 0',
      'ZUNIONSTORE K 1 O',
      'ZINTERSTORE K 2 K O AGGREGATE MAX',
      'SORT K ALPHA STORE K',
      'SORT K ALPHA STORE O',
    ],
    aspects: ['new'],
  },
  {
    reason: 'renaming onto an existing key publishes no new',
    commands: ['RENAME K O', 'RENAME O K'],
    aspects: ['new'],
  },
  {
    reason: 'a transaction publishes new before all its other events',
    aspects: ['position of new'],
    contexts: ['multi+string', 'multi+list'],
  },
  {
    reason: 'a command that writes two keys publishes new before all its other events',
    commands: ['MSET K 1 O 2', 'MSETNX O 1 K 2', 'SMOVE K O a', 'SMOVE O K z'],
    aspects: ['position of new'],
  },
  {
    reason:
      'pipelined commands that run as one batch publish new first, and not at all for a key that the batch deletes',
    aspects: ['new', 'position of new'],
    contexts: ['pipelined'],
    isIntermittent: true,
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
    reason: 'Redis 7.0 creates a key whose expiry time is in the past',
    commands: SET_IN_THE_PAST,
    aspects: ['new'],
    states: /^missing/,
    server: REDIS_7_0,
  },

  // dcache follows Redis 7.0 where Valkey 9 differs from it.
  {
    reason: 'Valkey 9 publishes expired instead of del for an expiry time in the past',
    commands: ['GETEX K PXAT 1', 'EXPIRE K -1', 'PEXPIREAT K 1'],
    aspects: ['events'],
    server: VALKEY_9,
  },
  {
    reason: 'Valkey 9 aborts a transaction that contains WATCH',
    commands: ['WATCH K'],
    aspects: ['reply', 'events', 'new'],
    contexts: ['multi+string', 'multi+list', 'watch'],
    server: VALKEY_9,
  },
];
