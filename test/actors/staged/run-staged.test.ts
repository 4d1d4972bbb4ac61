/** Counts the runs and round trips of programs whose keys are all remote. */
import { beforeAll, expect, test } from 'vitest';
import { PIECE_SIZES } from '../../../src/actors/data/piece-sizes.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { ExecutionClaim, MemoryNeeded } from '../../../src/actors/staged/execution-claim.js';
import { type StagedCost, StagedStore } from '../../support/staged-store.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const cache = new StagedStore();

beforeAll(async () => {
  await cache.run(`for i = 1, 2000 do r('SET', 'link' .. i, i + 1) r('SADD', 'tag', 'link' .. i) r('ZADD', 'board', i, 'p' .. i) end
    for i = 1, 200 do r('SET', 'doc' .. i, string.rep('x', 5000)) end
    for i = 1, 8000 do r('RPUSH', 'queue', i .. string.rep('.', 500)) end
    r('SET', 'blob', string.rep('abc', 500000))`);
});

test.each<[string, string, number, Partial<StagedCost>]>([
  [
    'deletes the keys of a tag',
    `local n = 0 for _, key in ipairs(r('SMEMBERS', 'tag')) do n = n + r('DEL', key) end return n`,
    2000,
    { runs: 4, fetches: 30 },
  ],
  [
    'follows a chain of keys',
    `local at = 1 while at <= 2000 do at = r('GET', 'link' .. at) + 0 end return at`,
    2001,
    { runs: 8 },
  ],
  ['reads many values', `local n = 0 for i = 1, 200 do n = n + #r('GET', 'doc' .. i) end return n`, 1e6, { runs: 8 }],
  ['reads a long range', `return #r('LRANGE', 'queue', 0, -1)`, 8000, { runs: 16 }],
  [
    'pops one element at a time',
    `for i = 1, 1000 do r('RPOPLPUSH', 'queue', 'active') end return r('LLEN', 'active')`,
    1000,
    { runs: 16 },
  ],
  ['reads one element of a long list', `return #r('LINDEX', 'queue', 4000)`, 504, { fetchedBytes: 100_000 }],
  ['removes a range of members', `return r('ZREMRANGEBYSCORE', 'board', 1, 1500)`, 1500, { runs: 8 }],
  [
    'scans a set',
    `local at, n = '0', 0 repeat local page = r('SSCAN', 'tag', at) at, n = page[1], n + #page[2] until at == '0' return n`,
    2000,
    { runs: 12 },
  ],
  ['reads a string in parts', `return r('GET', 'blob') == string.rep('abc', 500000)`, 1, { runs: 3 }],
  ['would loop forever on a wrong guess', `while r('EXISTS', 'tag') == 0 do end return 1`, 1, { runs: 2 }],
])('a script that %s has a bounded cost', async (_name, text, result, limits) => {
  expect((await cache.plan(text, PIECE_SIZES)).reply).toBe(`:${result}\r\n`);
  for (const name of ['runs', 'fetches', 'fetchedBytes'] as const)
    expect(cache.cost[name], name).toBeLessThanOrEqual(limits[name] ?? Infinity);
});

test('a script that is killed while its last guesses are checked writes nothing', async () => {
  const own = new StagedStore();
  own.onFetch = () => expect(own.engine.kill('script')).toBe(true);
  const { reply, pieces } = await own.plan(`return r('INCR', 'new')`, PIECE_SIZES);
  expect(reply).toMatch(/^-ERR Script killed/);
  expect(pieces).toEqual([]);
});

test.each([
  ['fetches', `return #r('GET', 'blob')`],
  ['matches', `r('JSON.SET', 'd', '$', '[' .. string.rep('1,', 30000) .. '1]') return #r('JSON.GET', 'd', '$[*]')`],
  ['writes', `for i = 1, 5000 do r('SET', 'new' .. i, i) end return 1`],
])('a script that %s more than it may claim stops, and runs once the larger holder has ended', async (_, text) => {
  const scheduler = new VirtualScheduler();
  const memory = new WorkingMemory({ scheduler, limitBytes: 1_000_000 });
  const other = memory.open('execution', {});
  memory.charge(other, memory.limitBytes);
  const own = new StagedStore();
  await own.run(`r('SET', 'blob', string.rep('abc', 500000))`);
  const claim = (own.claim = new ExecutionClaim(memory, { bytes: 0, onLockWait: () => undefined }, scheduler));
  await claim.acquire();
  await expect(own.plan(text, PIECE_SIZES)).rejects.toBeInstanceOf(MemoryNeeded);
  claim.release();
  const acquired = claim.acquire();
  expect(memory.waitingCount).toBe(1);
  memory.release(other);
  await Promise.all([acquired, scheduler.settle()]);
  expect((await own.plan(text, PIECE_SIZES)).reply).toMatch(/^:/);
});

test('a reader that has not reserved memory gets only the metadata of a large collection', () => {
  const { store } = cache;
  const read = (key: string, of: 'list' | 'set', ifLarge: 'describe' | 'claimed'): string =>
    store.read({ type: 'get', key: Buffer.from(key), hash: { type: 'all', of }, ifLarge }, store.timeMs).type;
  const types = [read('queue', 'list', 'describe'), read('queue', 'list', 'claimed'), read('tag', 'set', 'describe')];
  expect(types).toEqual(['inspect', 'get', 'get']);
});
