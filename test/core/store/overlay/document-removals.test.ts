/** Tests that a removal in many places of a document is written without its text, and needs no memory (I121). */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { PIECE_SIZES } from '../../../../src/actors/data/piece-sizes.js';
import { bytesEqual, concatBytes, EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { finished } from '../../../../src/base/paced.js';
import { NO_EFFECTS } from '../../../../src/core/store/log/effects.js';
import { type RequestOf, NO_EXPIRY, replacement } from '../../../../src/protocol/requests.js';
import { splicesBetween } from '../../../../src/core/store/overlay/document-diff.js';
import { removalsBetween } from '../../../../src/core/store/overlay/document-removals.js';
import { insertedBy } from '../../../../src/core/store/segments/splice-content.js';
import { type BatchPlan, planBatch } from '../../../../src/core/store/staged/plan-batch.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { noise } from '../../../support/noise.js';
import { StagedStore } from '../../../support/staged-store.js';
import { CompressedStore } from '../compression/compressed-store.js';
import { bytes } from '../store-fixture.js';

const key = bytes('d');
const ITEMS = Array.from({ length: 3_000 }, (_, id) => ({
  id,
  code: noise(id, 60).toString('base64'),
  note: 'deliver to the front desk between nine and five, and ring the bell twice',
}));
const textOf = (items: readonly object[]): Uint8Array => bytes(JSON.stringify(items));
const BEFORE = textOf(ITEMS);
const AFTER = {
  'a short member': textOf(ITEMS.map(({ code, note }) => ({ code, note }))),
  'the member that compresses': textOf(ITEMS.map(({ id, code }) => ({ id, code }))),
  'most items': textOf(ITEMS.filter(({ id }) => id % 6 === 0)),
  'a long range and single items': textOf(ITEMS.filter(({ id }) => id % 100 > 0 && (id < 500 || id > 2_000))),
};

test('removals are found exactly for subsequences, and give them', () => {
  const texts = [
    fc.uint8Array({ max: 2, maxLength: 600, size: 'max' }),
    fc.uint8Array({ max: 2, maxLength: 200, size: 'max' }),
  ] as const;
  fc.assert(
    fc.property(...texts, (before, after) => {
      const isSubsequence = before.reduce((kept, byte) => kept + Number(byte === after[kept]), 0) === after.length;
      const result = finished(removalsBetween(before, after))?.reduce((text: Uint8Array, removal) => {
        const [from, end] = [removal.offset, removal.offset + removal.removedBytes];
        return concatBytes([
          text.subarray(0, from),
          insertedBy(removal, () => text.subarray(from, end)),
          text.subarray(end),
        ]);
      }, before);
      expect(result?.join('')).toBe(isSubsequence ? after.join('') : undefined);
    }),
  );
});

describe.each([
  ['ecc', true],
  ['raft', false],
])('in %s mode', (_, isImmediate) => {
  function setUp(isCompressed: boolean, isWanted: boolean): CompressedStore {
    const store = new CompressedStore({ isImmediate, isWantedFor: () => isWanted });
    if (isCompressed) store.open();
    store.set('d', BEFORE, NO_EXPIRY, 'json');
    if (!isCompressed) store.open();
    return store;
  }

  const splicesTo = (after: Uint8Array): RequestOf<'overwrite'>[] => finished(splicesBetween(key, BEFORE, after)) ?? [];

  /** Applies the splices, and returns their plan as a staged batch. */
  function change(store: CompressedStore, after: Uint8Array): BatchPlan {
    const writes = splicesTo(after);
    const effects = { ...NO_EFFECTS, writes, growthBytes: after.length - BEFORE.length, stored: () => undefined };
    const plan = finished(planBatch({ ...effects, store: store.segments }, PIECE_SIZES));
    for (const write of writes) store.apply(write);
    expect(bytesEqual(store.get('d', { as: 'json' }) ?? EMPTY_BYTES, after)).toBe(true);
    if (!isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
    return plan;
  }

  test.each(Object.entries(AFTER))('removing %s stages a few bytes per item, and is no growth', (_name, after) => {
    for (const isCompressed of [false, true]) {
      const store = setUp(isCompressed, isCompressed);
      const { liveBytes } = store;
      for (const write of splicesTo(after)) {
        const alone = { type: 'transaction', key: write.key, unchanged: [], requests: [write] } as const;
        expect(costOfWrite(store.segments, alone, 0).grows).toBe(false);
      }
      const { totalBytes, growthBytes } = change(store, after);
      expect(totalBytes).toBeLessThan(4 * ITEMS.length);
      expect(growthBytes).toBe(0);
      if (isImmediate || !isCompressed) expect(store.liveBytes).toBeLessThan(liveBytes);
    }
  });

  test('a batch reserves what it decompresses after compression was turned off', () => {
    const store = setUp(true, false);
    const { liveBytes } = store;
    const { growthBytes } = change(store, AFTER['a short member']);
    expect(store.liveBytes).toBeGreaterThan(liveBytes);
    expect(store.liveBytes).toBeLessThanOrEqual(liveBytes + growthBytes);
  });
});

test('a full store of raft mode stays within its limit while it applies the filters of a batch', async () => {
  const maxBytes = 6 * 1024 * 1024;
  const cache = new StagedStore({ maxBytes, policy: 'noeviction' });
  const items = Array.from({ length: 2_000 }, (_, id) => ({ id, code: noise(id, 1_000).toString('base64') }));
  cache.store.apply(replacement(key, textOf(items), NO_EXPIRY, 'json'));
  for (let i = 0; cache.store.apply(replacement(bytes(`${i}`), noise(i, 9_000), NO_EXPIRY, undefined))?.type === 'set';)
    i++;
  const { reply, pieces } = await cache.plan("return r('JSON.DEL', 'd', '$[*].id')", PIECE_SIZES);
  expect(reply).toBe(`:${items.length}\r\n`);
  for (const write of cache.entriesOf(pieces)) {
    expect(cache.log(write)?.type).not.toBe('rejected');
    expect(cache.store.segmentStore.limiter.chargedBytes).toBeLessThanOrEqual(maxBytes);
  }
});
