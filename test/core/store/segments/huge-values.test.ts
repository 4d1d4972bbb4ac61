/** Tests strings above 64 MiB that are written whole, whose fragments reach into the larger pages. */
import { expect, test } from 'vitest';
import { featuresOf, MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { finished } from '../../../../src/base/paced.js';
import { Prng } from '../../../../src/base/prng.js';
import { PIECE_SIZES } from '../../../../src/actors/data/piece-sizes.js';
import { formatRulesFor } from '../../../../src/core/store/formats.js';
import { NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { Extents } from '../../../../src/core/store/segments/extents.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { planBatch } from '../../../../src/core/store/staged/plan-batch.js';
import { ALWAYS, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { EmptyCache } from '../../../redis/scripts/empty-cache.js';
import { noise } from '../../../support/noise.js';

const BOUNDARY = 64 * 1024 * 1024;
const key = Buffer.from('k');
const setOf = (value: Uint8Array) =>
  ({ type: 'set', key, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false }) as const;

test('the pages of a fragment have consecutive numbers, wherever it meets the larger pages', () => {
  for (const before of [0, 1, 4_095, 4_096, 4_097, 20_000, 99_999]) {
    const extents = new Extents(STANDARD_LAYOUT);
    extents.append(BOUNDARY - before);
    extents.append(100_000);
    extents.split({ number: 1, offset: BOUNDARY - before, bytes: 100_000 });
    extents.growTo(extents.valueBytes + 50_000);
    const spans = extents.spans(0, Infinity);
    expect(spans.map(({ number }) => number)).toEqual([...Array.from({ length: extents.count }).keys()]);
    expect(spans.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(BOUNDARY - before + 150_000);
  }
});

test('patches and appends around the larger pages change what they would in a buffer', () => {
  const [cache, prng] = [new EmptyCache(), new Prng(1)];
  const model = Buffer.alloc(BOUNDARY + 3_000_000).fill(noise(1, 70_001));
  let length = BOUNDARY + 700_001;
  expect(cache.answer(setOf(model.subarray(0, length)))).toMatchObject({ applied: true });
  for (let i = 0; i < 60; i++) {
    const value = noise(i + 2, 1 + prng.below(30_000));
    const offset = i % 4 === 0 ? length : BOUNDARY - 300_000 + prng.below(length - BOUNDARY + 300_000);
    model.set(value, offset);
    length = Math.max(length, offset + value.length);
    const write =
      i % 4 === 0 ? ({ type: 'append', key, value } as const) : ({ type: 'overwrite', key, offset, value } as const);
    expect(cache.answer(write)).toMatchObject({ valueBytes: length });
  }
  const reply = cache.answer({ type: 'get', key });
  expect(reply.type === 'get' && model.subarray(0, length).equals(reply.value!)).toBe(true);
});

test('a change that would write more than 64 MiB in one step is refused, and changes nothing', () => {
  const cache = new EmptyCache();
  const value = new Uint8Array(LIMITS.maxAssembledBytes);
  cache.answer(setOf(Uint8Array.of(7)));
  for (const write of [
    { type: 'append', key, value },
    { type: 'overwrite', key, offset: 1, value },
  ] as const)
    expect(JSON.stringify(cache.answer(write))).toMatch(/VALUE_TOO_LARGE.*use SET/);
  expect(cache.answer({ type: 'inspect', key })).toMatchObject({ valueBytes: 1 });
});

test('a cluster that still has nodes of the last release refuses them, and before a batch is staged', () => {
  const store = new SegmentKvStore();
  store.setMemoryRules({ ...NO_LIMIT, ...formatRulesFor(featuresOf(MIN_CLUSTER_VERSION)) });
  const { maxValueBytes } = store.segmentStore;
  expect(maxValueBytes).toBe(LIMITS.maxAssembledBytes);
  const writes = [setOf(new Uint8Array(maxValueBytes + 1))];
  expect(() => store.segmentStore.checkSizes(key, maxValueBytes + 1)).toThrow(`the limit is ${maxValueBytes}`);
  const effects = { writes, events: [], growthBytes: 0, mayUseReserve: false, stored: () => undefined, maxValueBytes };
  expect(() => finished(planBatch(effects, PIECE_SIZES))).toThrow(`at most ${maxValueBytes}`);
});
