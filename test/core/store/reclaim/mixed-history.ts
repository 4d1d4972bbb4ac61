/** Applies a reproducible history of strings, hashes, TTLs and reads to a full store of raft mode. */
import { Prng } from '../../../../src/base/prng.js';
import { ALWAYS, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { bytes, SMALL_LAYOUT, SMALL_MAX_KEY_BYTES } from '../store-fixture.js';

export const HISTORY_LIMIT_BYTES = 400_000;

/** Returns a store with the formats of the first release. Each test sets the rules that it is about. */
export function newReplica(): SegmentKvStore {
  return new SegmentKvStore({ layout: SMALL_LAYOUT, maxKeyBytes: SMALL_MAX_KEY_BYTES });
}

/** @param afterStep Called where a leader would log its own read marks. */
export function applyHistory(replicas: readonly SegmentKvStore[], seed: number, afterStep?: () => void): void {
  const prng = new Prng(seed);
  for (let step = 0; step < 4_000; step++) {
    const id = prng.below(1 + prng.below(1_500));
    const key = bytes(`key ${id}`);
    const value = new Uint8Array(prng.chance(1, 40) ? 20_000 : prng.below(450));
    const lifetime = id % 5 === 0 ? NO_EXPIRY : ({ type: 'ttl', ttlMs: 1e6 + id } as const);
    const fields = [{ name: bytes(`${step}`), value: value.subarray(0, 450) }];
    const kind = prng.below(10);
    for (const store of replicas) {
      store.advanceTime(step);
      if (kind < 3) store.applyReadMarks([store.segmentStore.partition.keyTag(key)]);
      else if (kind === 3) store.apply({ type: 'delete', key, condition: ALWAYS });
      else if (id % 7 === 0) store.apply({ type: 'change-hash', key, change: { type: 'set', fields } });
      else store.apply({ type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false });
    }
    afterStep?.();
  }
}
