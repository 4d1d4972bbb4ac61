/** Tests that a change in bulk gives the same buckets as one field at a time, as a node of an earlier release computes them. */
import { expect, test } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import type { Field } from '../../../../src/protocol/fields.js';
import { NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';

const key = fromLatin1('key');

function randomField(prng: Prng, sizes: readonly number[], mayExpire: boolean): Field {
  return {
    name: fromLatin1(prng.chance(1, 10) ? `p${1 + prng.below(40)}` : `m${prng.below(1_500)}`),
    value: new Uint8Array(prng.pick(prng.chance(1, 20) ? sizes : [0, 8])).fill(prng.below(256)),
    expiresAtMs: mayExpire && prng.chance(1, 50) ? 1 + prng.below(1e6) : undefined,
  };
}

test.each(['hash', 'zset'] as const)(
  'the buckets of a %s do not depend on whether its fields are set in bulk',
  (of) => {
    for (let seed = 0; seed < 24; seed++) {
      const prng = new Prng(seed);
      const store = new SegmentKvStore();
      const { segmentStore } = store;
      for (let round = 0; round < 5; round++) {
        const isCurrent = round >= seed % 3;
        store.setMemoryRules({
          ...NO_LIMIT,
          supportsCollections: true,
          ...(isCurrent && { hasSmallRecords: true, hasLargeElements: true }),
        });
        const sizes = prng.pick([[8], [8, 300], [3_000], [8, 8, 20_000]]);
        const fields = Array.from({ length: 1 + prng.below(400) }, () => randomField(prng, sizes, of === 'hash'));
        const onlyNew = prng.chance(1, 3);
        const [plain, bulk] = [false, true].map((isBatched) => {
          const stored = segmentStore.lookUp(key, 0) === 'hit' ? segmentStore.hashes.found(key) : undefined;
          const draft = segmentStore.hashes.draft(key, stored, 50, of);
          const work = (): boolean[] => fields.map((field) => !(onlyNew && draft.get(field.name)) && draft.set(field));
          const added = isBatched ? draft.batched(work) : work();
          const { buckets, pageBuckets, fieldCount, weight, sweep, isMixed } = draft;
          // The order of the buckets decides where their records are placed.
          const changed = Array.from(draft.changed, ([bucket, bytes]) => `${bucket} ${toLatin1(bytes)}`);
          return { added, buckets, pageBuckets, fieldCount, weight, sweep, isMixed, changed };
        });
        expect(bulk).toEqual(plain);
        store.apply({ type: 'change-hash', key, change: { type: 'set', fields, of } });
      }
    }
  },
);
