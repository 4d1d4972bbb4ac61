import { expect, test } from 'vitest';
import { ExpiryHorizon } from '../../../src/transfer/restore/expiry-horizon.js';

const NOW_MS = 100;

test.each([
  ['SET ex px; INCR ex', Infinity],
  ['SET k v PXAT 5', Infinity],
  ['SET k v PXAT 5; INCR other; SELECT 1; INCR k', Infinity],
  ['SET k v PXAT 5; DEL k; INCR k', Infinity],
  ['SET k v PXAT 5; SET k v PXAT 900; INCR k', 900],
  ['SET k v PXAT 5; SET k v KEEPTTL', 5],
  ['SET k v PXAT 5; PERSIST k', 5],
  ['SET k v PXAT 5; RENAME k other', 5],
  ['SET k v PXAT 5; SORT list BY * STORE out', 5],
  ['SET k v NX EX 2; APPEND k v', 2100],
  ['SET k v IFEQ ex PXAT 5; APPEND k v', 5],
  ['SETEX k 2 v; APPEND k v', 2100],
  ['SADD k a; EXPIREAT k 3; SUNIONSTORE out k', 3000],
  ['MSETEX 1 ex px PX 7; INCR ex', 107],
  ['HPEXPIREAT k 5 NX FIELDS 1 f; HSET k g v', 5],
  ['HSETEX k FIELDS 1 px 5; HSET k g v', Infinity],
  ['RESTORE k 0 absttl; INCR k', Infinity],
  ['RESTORE k 5 dump ABSTTL; INCR k', 5],
  ['RESTORE k 0 \x18dump; HSET k g v', -Infinity],
  ['SET k v PXAT 9000000000000; INCR k', 9e12],
  ['EVAL script 0', -Infinity],
])('%s can be replayed until %d', (log, untilMs) => {
  const horizon = new ExpiryHorizon(NOW_MS);
  for (const command of log.split('; ')) horizon.onCommand(command.split(' ').map((word) => Buffer.from(word)));
  expect(horizon.untilMs).toBe(untilMs);
});
