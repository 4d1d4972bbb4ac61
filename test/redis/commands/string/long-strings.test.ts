/** Tests strings above the largest value, which exist for bitmaps of up to 2^32 bits. */
import { expect, test } from 'vitest';
import { EMPTY_BYTES, toLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { writeLongString } from '../../../../src/transfer/records/long-strings.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../../src/protocol/requests.js';
import { isTooLargeResult } from '../../../../src/redis/program/program.js';
import type { Ask } from '../../../../src/service/ask.js';
import { StagedCache } from '../../scripts/staged-cache.js';

/** The larger pages begin here. */
const BOUNDARY = 64 * 1024 * 1024;
const key = Buffer.from('k');
const CALL = 'return redis.pcall(unpack(ARGV))';
const inOneStep = (cache: StagedCache, line: string): string => cache.run(CALL, { keys: ['k'], args: line.split(' ') });
const staged = (cache: StagedCache, line: string): string => cache.script(CALL, { args: line.split(' ') }).trim();

test('a bitmap grows to 2^32 bits in a staged batch, and then changes in one step', () => {
  const cache = new StagedCache();
  const last = 2 ** 32 - 1;
  expect(isTooLargeResult(Buffer.from(inOneStep(cache, `SETBIT k ${last} 1`)))).toBe(true);
  expect(staged(cache, `SETBIT k ${last} 1`)).toBe(':0');
  expect(inOneStep(cache, `SETBIT k ${2 ** 31} 1`)).toBe(':0\r\n');
  const lines = ['STRLEN k', `GETBIT k ${last}`, 'BITCOUNT k', 'BITPOS k 1 -9', `BITFIELD k GET u8 ${2 ** 31}`];
  expect(lines.map((line) => staged(cache, line))).toEqual([`:${2 ** 29}`, ':1', ':2', `:${last}`, '*1\r\n:128']);
  for (const line of [`SETBIT k ${2 ** 32} 1`, `SETRANGE k ${2 ** 29} x`]) expect(staged(cache, line)).toMatch(/^-ERR/);
});

test.each([0, 100_001, BOUNDARY])('a write crosses into the larger pages of a string that had %i bytes', (bytes) => {
  const cache = new StagedCache();
  cache.answer({
    type: 'set',
    key,
    value: new Uint8Array(bytes),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  });
  const text = Array.from({ length: 12_000 }, (_, i) => i).join();
  staged(cache, `SETRANGE k ${BOUNDARY - 9_000} ${text}`);
  staged(cache, `SETRANGE k ${BOUNDARY - 9_000 + text.length} ${text}`);
  expect(staged(cache, `GETRANGE k ${BOUNDARY - 9_001} -1`).split('\r\n')[1]).toBe(`\0${text}${text}`);
});

test('every full read is refused with a hint, and changes nothing', () => {
  const cache = new StagedCache();
  staged(cache, `SETRANGE k ${LIMITS.maxValueBytes} x`);
  const requests: readonly KvRequest[] = [
    { type: 'get', key, pin: true },
    { type: 'get', key, hash: { type: 'any' } },
    { type: 'get', key, range: { first: 0, last: -1 } },
    { type: 'delete', key, condition: ALWAYS, returnOld: true },
    { type: 'scan', prefix: EMPTY_BYTES, cursor: EMPTY_BYTES, limit: 9, withValues: true },
  ];
  for (const request of requests) expect(JSON.stringify(cache.answer(request))).toMatch(/VALUE_TOO_LARGE.*GETRANGE/);
  for (const line of ['GET k', 'GETSET k x', 'GETRANGE k 0 -1', 'RENAME k other'])
    expect(staged(cache, line)).toContain('GETRANGE');
  expect(staged(cache, 'STRLEN k')).toBe(`:${LIMITS.maxValueBytes + 1}`);
});

test('a single patch does not create a long string', () => {
  const cache = new StagedCache();
  expect(cache.answer({ type: 'overwrite', key, offset: BOUNDARY, value: key })).toMatchObject({
    code: 'VALUE_TOO_LARGE',
  });
});

test('an import writes a long string with its TTL, and notices its eviction', async () => {
  const cache = new StagedCache();
  const value = Buffer.alloc(BOUNDARY + 50_000).fill('abc', BOUNDARY - 2, BOUNDARY + 1);
  let evicts = false;
  const ask: Ask = (request) => {
    if (evicts) cache.answer({ type: 'delete', key, condition: ALWAYS });
    const reply = cache.answer(request);
    return reply.type === 'rejected' ? Promise.reject(new Error(reply.message)) : Promise.resolve(reply);
  };
  cache.store.advanceTime(cache.nowMs);
  const long = {
    length: value.length,
    parts: () => [value.subarray(0, 7), value.subarray(7, BOUNDARY - 1), value.subarray(BOUNDARY - 1)],
  };
  await writeLongString(ask, key, long, { type: 'ttl', ttlMs: 9_000 });
  expect([staged(cache, 'STRLEN k'), staged(cache, 'TTL k')]).toEqual([`:${value.length}`, ':9']);
  expect(staged(cache, `GETRANGE k ${BOUNDARY - 9} -1`)).toContain(toLatin1(value.subarray(BOUNDARY - 9)));
  evicts = true;
  await expect(writeLongString(ask, key, long, NO_EXPIRY)).rejects.toThrow('evicted or changed');
  expect(cache.get('k')).toBeNull();
});
