/** Compares staged batches in tiny steps with the same scripts in one step. */
import { expect, test } from 'vitest';
import { PIECE_SIZES } from '../../../../src/actors/data/piece-sizes.js';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { ALWAYS, NO_EXPIRY, type WriteRequest } from '../../../../src/protocol/requests.js';
import type { PlannedPiece } from '../../../../src/core/store/staged/pieces.js';
import type { StepSizes } from '../../../../src/core/store/staged/plan-batch.js';
import { seedsOf } from '../../../support/seeds.js';
import { StagedStore, START_MS } from '../../../support/staged-store.js';

const TINY: StepSizes = { stepItems: 2, stepBytes: 300, largeValueBytes: 3_000, pieceBytes: 1_000 };
const KEYS = ['a', 'b', 'c', 'd'];
const SEEDS = seedsOf(60);

function randomScript(prng: Prng): string {
  const call = (): string => {
    const [key, other, n] = [`'${prng.pick(KEYS)}'`, `'${prng.pick(KEYS)}'`, prng.between(1, 12)];
    return prng.pick([
      `p('SET', ${key}, string.rep('${n}', ${prng.pick([1, 1_500, 20_000])})${prng.pick(['', ", 'PX', 500"])})`,
      `p('SETRANGE', ${key}, ${n * 9_000}, 'x') p('SETRANGE', ${key}, ${n}, 'y')`,
      `for i = 1, ${n} do p('HSET', ${key}, i + ${n}, i) p('HDEL', ${key}, i) end`,
      `for i = 1, ${n} do p('HPEXPIRE', ${key}, 500, 'FIELDS', 1, 2 * i) end`,
      `for i = 1, ${n} do p('RPUSH', ${key}, string.rep(i, 400)) end p('LPOP', ${key}, 3)`,
      `for i = 1, ${n} do p('ZADD', ${key}, ${n}, string.rep(i, 200)) end`,
      `p('RENAME', ${key}, ${other})`,
      `p('COPY', ${key}, ${other}, 'REPLACE')`,
      `p('PEXPIRE', ${key}, ${prng.pick([500, 60_000])})`,
      `p('PERSIST', ${key})`,
      `p('DEL', ${key})`,
    ]);
  };
  return `local p = redis.pcall ${Array.from({ length: 10 }, call).join(' ')}`;
}

const MISSING = '$-1\r\n';

function contentsOf(cache: StagedStore): string[] {
  return KEYS.map((key) =>
    cache.runInOneStep(`local key = '${key}' local type = r('TYPE', key).ok
      local reads = {none = {'LRANGE', key, 0, -1}, string = {'MGET', key}, hash = {'HGETALL', key}, list = {'LRANGE', key, 0, -1}, zset = {'ZRANGE', key, 0, -1, 'WITHSCORES'}}
      local items = r(unpack(reads[type]))
      if type == 'hash' then table.sort(items) end
      return #items > 0 and type .. ' ' .. r('PEXPIRETIME', key) .. ' ' .. redis.sha1hex(table.concat(items, ' '))`),
  );
}

/** Returns two equal stores, of which the model has run the script that the other has only planned. */
async function prepare(
  seed: number,
): Promise<{ prng: Prng; model: StagedStore; cache: StagedStore; pieces: readonly PlannedPiece[] }> {
  const [prng, model, cache] = [new Prng(seed), new StagedStore(), new StagedStore()];
  const [setup, script] = [randomScript(prng), randomScript(prng)];
  for (const each of [model, cache]) each.runInOneStep(setup);
  model.runInOneStep(script);
  return { prng, model, cache, pieces: (await cache.plan(script, TINY)).pieces };
}

test('a batch has the effect of one step, although keys expire and snapshots are restored while it is applied', async () => {
  for (const seed of SEEDS) {
    const { prng, model, cache, pieces } = await prepare(seed);
    for (const write of cache.entriesOf(pieces)) {
      if (write.type === 'step' && prng.chance(1, 6))
        for (const { store } of [model, cache]) store.advanceTime(START_MS + 1_000);
      cache.log(write);
      if (!prng.chance(1, 20)) continue;
      const stateOf = (): unknown => [
        cache.store.stateHash(),
        KEYS.map((key) => cache.store.batches.isLocked(fromLatin1(key))),
      ];
      const before = stateOf();
      cache.restartFromSnapshot();
      expect(stateOf(), `seed ${seed}`).toEqual(before);
    }
    expect(contentsOf(cache), `seed ${seed}`).toEqual(contentsOf(model));
  }
});

test('a key that is evicted between two entries is either complete or missing', async () => {
  for (const seed of SEEDS) {
    const { prng, model, cache, pieces } = await prepare(seed);
    for (const write of cache.entriesOf(pieces)) {
      cache.log(write);
      if (prng.chance(1, write.type === 'stage' ? 30 : 3))
        cache.store.segmentStore.delete(fromLatin1(prng.pick(KEYS)), START_MS);
    }
    const expected = contentsOf(model);
    for (const [i, content] of contentsOf(cache).entries())
      expect([expected[i], MISSING], `seed ${seed}`).toContain(content);
  }
});

test('a batch that is aborted, or lacks its last piece, leaves no trace', async () => {
  for (const seed of SEEDS.slice(0, 30)) {
    const { cache, pieces } = await prepare(seed);
    const before = contentsOf(cache);
    for (const write of cache.entriesOf(pieces, false)) cache.log(write);
    for (const write of cache.entriesOf(pieces.slice(0, -1))) cache.log(write);
    expect(contentsOf(cache), `seed ${seed}`).toEqual(before);
    expect(cache.store.segmentStore.limiter.reservedBytes).toBe(0);
  }
});

function setOf(key: string): WriteRequest {
  return {
    type: 'set',
    key: fromLatin1(key),
    value: new Uint8Array(1_000),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  };
}

const fill = (count: number): string => `for i = 1, ${count} do r('RPUSH', 'a', string.rep('x', 1000)) end`;

test('other writes get neither the keys nor the memory of a staged batch', async () => {
  const maxBytes = 4_000_000;
  const cache = new StagedStore({ maxBytes, policy: 'noeviction' });
  for (const write of cache.entriesOf((await cache.plan(fill(2_000), PIECE_SIZES)).pieces)) {
    expect(cache.log(write)).toEqual({ type: 'transaction', replies: [] });
    if (write.type !== 'resolve') continue;
    for (const other of [setOf('a'), { type: 'flush' } as const])
      expect(cache.log(other)).toMatchObject({ code: 'OVERLOADED' });
    for (let i = 0; i < 4_000; i++) cache.log(setOf(`other${i}`));
    expect(cache.log(setOf('b'))).toMatchObject({ code: 'STORE_FULL' });
  }
  expect(cache.runInOneStep(`return r('LLEN', 'a')`)).toBe(':2000\r\n');
  expect(cache.store.segmentStore.limiter.chargedBytes).toBeLessThanOrEqual(maxBytes);
});

test('nothing is evicted for a batch that can never fit', async () => {
  const cache = new StagedStore({ maxBytes: 2_000_000, policy: 'lru' });
  for (let i = 0; i < 2_000; i++) cache.log(setOf(`other${i}`));
  const { keys } = cache.store.stats();
  const [first] = cache.entriesOf((await cache.plan(fill(3_000), PIECE_SIZES)).pieces);
  expect(first && cache.log(first)).toMatchObject({ code: 'STORE_FULL' });
  expect(cache.store.stats().keys).toBe(keys);
});

test('with lru, a collection that outgrows the store evicts the others, and is then refused', () => {
  const cache = new StagedStore({ maxBytes: 4_000_000, policy: 'lru', keepsLarge: true });
  const add = (key: string, i: number, bytes = 2_000): boolean => {
    const fields = [{ name: fromLatin1(`${i}`), value: new Uint8Array(bytes) }];
    return (
      cache.log({ type: 'change-hash', key: fromLatin1(key), change: { type: 'set', fields } })?.type !== 'rejected'
    );
  };
  let count = 0;
  for (; count < 600; count++) expect([add('own', count), add(`other${count}`, 0)]).toEqual([true, true]);
  expect([add('own', count, 2_200_000), cache.store.stats().keys]).toEqual([false, 601]);
  cache.restartFromSnapshot();
  while (count < 3_000 && add('own', count)) count++;
  expect(count).toBeGreaterThan(1_200);
  expect(cache.runInOneStep(`return r('HLEN', 'own')`)).toBe(`:${count}\r\n`);
});
