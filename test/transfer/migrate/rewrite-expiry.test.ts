import { expect, test } from 'vitest';
import { rewriteExpiry } from '../../../src/transfer/migrate/rewrite-expiry.js';

test.each([
  ['SET ex px', 'SET ex px'],
  ['SET k v NX EX 2', 'SET k v NX PXAT 1002100'],
  ['SET k v IFEQ ex PXAT 5', 'SET k v IFEQ ex PXAT 1000005'],
  ['SETEX k 2 v', 'SET k v PXAT 1002100'],
  ['EXPIREAT k 3 GT', 'PEXPIREAT k 1003000'],
  ['MSETEX 1 ex px PX 7', 'MSETEX 1 ex px PXAT 1000107'],
  ['HPEXPIREAT k 5 NX FIELDS 1 f', 'HPEXPIREAT k 2000005 NX FIELDS 1 f'],
  ['HSETEX k FIELDS 1 px 5', 'HSETEX k FIELDS 1 px 5'],
  ['RESTORE k 0 absttl', 'RESTORE k 0 absttl REPLACE ABSTTL'],
  ['RESTORE k 5 dump ABSTTL', 'RESTORE k 1000005 dump REPLACE ABSTTL'],
])('%s becomes %s', (command, expected) => {
  const args = command.split(' ').map((word) => Buffer.from(word));
  expect(rewriteExpiry(args, 100, (atMs, isField) => atMs + (isField ? 2e6 : 1e6)).join(' ')).toBe(expected);
});

test.each([
  'PEXPIREAT k #',
  'EXPIRE k #',
  'SET k v PXAT #',
  'PSETEX k # v',
  'HPEXPIREAT k # FIELDS 1 f',
  'RESTORE k # d',
])('%s is clamped to the times that can be stored', (command) => {
  for (const sign of ['', '-']) {
    const args = command.split(' ').map((word) => Buffer.from(word.replace('#', `${sign}9223372036854775807`)));
    expect(rewriteExpiry(args, 100, (atMs) => atMs).map(String)).toContain(`${sign}${2 ** 48 - 1}`);
  }
});
