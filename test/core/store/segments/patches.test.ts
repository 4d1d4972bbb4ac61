/** Tests partial overwrites of large strings against a plain array. */
import { expect, test } from 'vitest';
import { bytesEqual, EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { KvDecisions } from '../../../../src/core/store/kv-decisions.js';
import { overwritten } from '../../../../src/core/store/operations/append.js';
import { costOfPatches } from '../../../../src/core/store/operations/patch-cost.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { FORMAT_RULES } from '../../../../src/core/store/formats.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import type { GetRequest } from '../../../../src/protocol/requests.js';
import { offsetOf, segmentOf, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { patchOf, priceOfPatch } from '../../../../src/core/store/segments/patches.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import type { SegmentStoreOptions } from '../../../../src/core/store/segments/store-options.js';
import { decisionStateOf, restoreDecisionState } from '../../../../src/core/store/snapshot/decision-state.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { bytes, Mirror, patterned, smallStore } from '../store-fixture.js';

const MIB = 2 ** 20;
const key = bytes('k');
const patch = (offset: number, value: Uint8Array = bytes('x')) => ({ type: 'overwrite', key, offset, value }) as const;
const rangeOf = (first: number, last: number): GetRequest => ({ type: 'get', key, range: { first, last } });

function setUp(options: Partial<SegmentStoreOptions> = { layout: STANDARD_LAYOUT }): [SegmentStore, KvDecisions] {
  const store = smallStore(options);
  let version = 0;
  return [store, new KvDecisions({ segments: () => store, nextVersion: () => ++version })];
}

function read(keys: KvDecisions, request: GetRequest = { type: 'get', key }): Uint8Array {
  const reply = keys.read(request, 0);
  return (reply.type === 'get' && reply.value) || EMPTY_BYTES;
}

test.each([1, 2, 3, 4])('random patches match an array, stay within their cost and leave nothing (seed %i)', (seed) => {
  const random = new Prng(seed);
  const [store, keys] = setUp({ intercept: (partition) => new Mirror(partition) });
  let model: Uint8Array = EMPTY_BYTES;
  for (let step = 0; step < 600; step++) {
    if (step % 60 === 30)
      keys.put(key, (model = patterned(random.below(random.chance(1, 3) ? 600 : 40_000), step)), 9e9);
    const request = patch(
      random.below(model.length + 900),
      patterned(random.chance(1, 2) ? 1 : random.between(2, 700), step),
    );
    const cost = costOfPatches(store, [request]);
    const [written, live] = [store.maintenance.recentBytes, store.partition.table.liveBytes];
    model = overwritten(model, request.offset, request.value);
    expect(keys.write(request)).toMatchObject({ valueBytes: model.length });
    if (cost.others.length === 0) {
      expect(store.maintenance.recentBytes - written).toBeLessThanOrEqual(cost.bytes);
      expect(store.partition.table.liveBytes - live).toBeLessThanOrEqual(cost.growth);
    }
    const first = random.below(model.length);
    expect(bytesEqual(read(keys, rangeOf(first, first + 299)), model.subarray(first, first + 300))).toBe(true);
    expect(bytesEqual(read(keys), model)).toBe(true);
  }
  expect(store.values.expiringBytes).toBe(store.partition.table.liveBytes);
  expect(store.partition.headless.count).toBe(0);
  store.delete(key, 0);
  expect(store.partition.table.liveBytes).toBe(0);
});

test.each([1, 2, 3])('the price of a patch is exactly what it then writes (seed %i)', (seed) => {
  const random = new Prng(seed);
  const [store, keys] = setUp({});
  const { table } = store.partition;
  store.maintenance.defersCleaning = true;
  let [length, pricedCount] = [0, 0];
  for (let step = 0; step < 300; step++) {
    if (step % 60 === 0) keys.put(key, patterned((length = random.below(step % 120 === 0 ? 600 : 40_000)), step), 9e9);
    const value = patterned(random.between(1, 300), step);
    const request = random.chance(1, 3)
      ? ({ type: 'append', key, value } as const)
      : patch(random.below(length + 900), value);
    const asPatch = patchOf(store, request);
    const [written, live] = [store.maintenance.recentBytes, table.liveBytes];
    const price = asPatch && priceOfPatch(store, asPatch);
    const cost = costOfWrite(store, request, 0);
    expect([store.maintenance.recentBytes, table.liveBytes]).toEqual([written, live]);
    keys.write(request);
    length = read(keys).length;
    if (price === undefined) continue;
    pricedCount++;
    expect([price.bytes, price.growthBytes]).toEqual([store.maintenance.recentBytes - written, table.liveBytes - live]);
    expect(cost.bytes).toBeGreaterThan(price.bytes);
    expect(cost.grows).toBe(table.liveBytes > live);
  }
  expect(pricedCount).toBeGreaterThan(200);
});

test('a lone patch within a page is no growth, unlike one that lengthens the string', () => {
  const [store, keys] = setUp();
  keys.put(key, patterned(MIB, 1), Infinity);
  keys.write(patch(5_000));
  expect([patch(5_001), patch(MIB)].map((request) => costOfWrite(store, request, 0).grows)).toEqual([false, true]);
});

test('a patch that is too long costs nothing, so that it is refused for its size and not for memory', () => {
  const [store, keys] = setUp();
  const request = patch(LIMITS.maxAssembledBytes);
  expect(costOfWrite(store, request, 0)).toEqual({ bytes: 0, grows: false });
  expect(keys.write(request)).toMatchObject({ code: 'VALUE_TOO_LARGE' });
});

test('the bound of a transaction stays as released, because Raft replicas decide by it', () => {
  const [store, keys] = setUp();
  keys.put(key, patterned(MIB, 1), Infinity);
  const transactions = [
    [patch(5_000)],
    [patch(5_000), patch(MIB + 9_000)],
    [{ type: 'append', key, value: bytes('x') } as const],
  ];
  const bounds = transactions.map((requests) => costOfPatches(store, requests));
  expect(bounds.map(({ bytes, growth }) => [bytes, growth])).toEqual([
    [268_648, 6_520],
    [273_312, 10_872],
    [129, 129],
  ]);
});

test('a byte of a 16 MiB string rewrites one fragment at first, and then one page', () => {
  const [store, keys] = setUp();
  keys.put(key, new Uint8Array(16 * MIB), Infinity);
  for (const maximum of [260 * 1024, 5 * 1024]) {
    store.maintenance.recentBytes = 0;
    keys.write(patch(9 * MIB));
    expect(store.maintenance.recentBytes).toBeLessThan(maximum);
  }
});

test('before cluster version 9 the whole string is rewritten', () => {
  const [store, keys] = setUp();
  store.limiter.formats.hasLargeElements = false;
  keys.write(patch(MIB));
  expect(store.maintenance.recentBytes).toBeGreaterThan(MIB);
});

test('an append rewrites the whole string before cluster version 10, and then one page', () => {
  const [store, keys] = setUp();
  keys.put(key, new Uint8Array(MIB), Infinity);
  const written = [false, true, true].map((patchesAppends) => {
    store.limiter.formats.patchesAppends = patchesAppends;
    store.maintenance.recentBytes = 0;
    expect(keys.write({ type: 'append', key, value: bytes('x') }).type).toBe('append');
    return store.maintenance.recentBytes;
  });
  expect(written[0]).toBeGreaterThan(MIB);
  expect(written[2]).toBeLessThan(5 * 1024);
  expect(bytesEqual(read(keys, rangeOf(MIB - 1, -1)), bytes('\0xxx'))).toBe(true);
});

test('patched appends survive a snapshot', () => {
  const [[store], [restored]] = [setUp(), setUp()];
  for (const rule of FORMAT_RULES) restored.limiter.formats[rule] = false;
  restoreDecisionState(restored, decisionStateOf(store));
  expect(restored.limiter.formats).toMatchObject({
    hasSmallRecords: true,
    hasLargeElements: true,
    patchesAppends: true,
  });
});

test('appends stay within their cost, and start over when their string is evicted', () => {
  const [store, keys] = setUp({ maxBytes: 200_000, policy: 'lru' });
  let model: Uint8Array = EMPTY_BYTES;
  let evictions = 0;
  for (let step = 0; step < 600; step++) {
    const request = { type: 'append', key, value: patterned(900 + step, step) } as const;
    const cost = costOfPatches(store, [request]);
    const written = store.maintenance.recentBytes;
    const reply = keys.write(request);
    if (reply.type !== 'append') continue;
    const isEvicted = model.length > 0 && reply.valueBytes === request.value.length;
    if (isEvicted) evictions++;
    else if (cost.others.length === 0) expect(store.maintenance.recentBytes - written).toBeLessThanOrEqual(cost.bytes);
    model = isEvicted ? request.value : overwritten(model, model.length, request.value);
    expect(bytesEqual(read(keys), model)).toBe(true);
  }
  expect(evictions).toBeGreaterThan(0);
});

test('a transaction that would divide too many fragments is refused without effect', () => {
  const [, keys] = setUp();
  const version = keys.put(key, new Uint8Array(24 * MIB), Infinity);
  const requests = Array.from({ length: 96 }, (_, i) => patch((i * MIB) / 4));
  expect(keys.write({ type: 'transaction', key, unchanged: [], requests })).toMatchObject({ code: 'VALUE_TOO_LARGE' });
  expect(keys.find(key)?.version).toBe(version);
});

test.each(['noeviction', 'lru'] as const)(
  'a string that exceeds the memory limit is never partially written with %s',
  (policy) => {
    const [store, keys] = setUp({ maxBytes: 200_000, policy });
    let model: Uint8Array = EMPTY_BYTES;
    let setbacks = 0;
    for (let step = 0; step < 300; step++) {
      const request = patch(step * 1000, patterned(1000, step));
      const isRefused = keys.write(request).type === 'rejected';
      const expected = isRefused ? model : overwritten(model, request.offset, request.value);
      model = read(keys);
      const isEvicted = !bytesEqual(model, expected);
      if (isEvicted) expect([policy, model.subarray(0, request.offset).some(Boolean)]).toEqual(['lru', false]);
      if (isRefused || isEvicted) setbacks++;
    }
    expect(setbacks).toBeGreaterThan(0);
    expect(store.partition.headless.count).toBe(0);
  },
);

test('a damaged page is found by the requests that touch it, and its loss removes the string', () => {
  const [store, keys] = setUp();
  const { partition } = store;
  partition.verifiesBytes = true;
  keys.write(patch(MIB, patterned(MIB, 1)));
  const page = partition.findFragment(key, partition.keyTag(key), store.values.largeValues, 300);
  partition.table.get(segmentOf(page)).bytes.fill(7, offsetOf(page) + 100, offsetOf(page) + 104);
  expect(recordsNeeded(store, rangeOf(-1, -1))).toEqual([]);
  expect(recordsNeeded(store, patch(300 * 4096))).toContain(page);
  store.lose([segmentOf(page)]);
  expect(keys.find(key)).toBeUndefined();
});

test('a large string counts as evictable with its length while a fragment is not local', () => {
  const [{ partition, values, allocator }, keys] = setUp({ layout: STANDARD_LAYOUT, policy: 'lru' });
  keys.put(key, patterned(MIB, 1), Infinity);
  expect(allocator.evictableBytesOf(key)).toBe(partition.table.liveBytes);
  partition.table.dropBytes(segmentOf(partition.findFragment(key, partition.keyTag(key), values.largeValues, 0)));
  expect(allocator.evictableBytesOf(key) / MIB).toBeCloseTo(1);
});
