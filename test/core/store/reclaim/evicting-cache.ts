/** Provides the store of either mode as a cache that evicts. */
import { expect } from 'vitest';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { protectionRule } from '../../../../src/core/store/reclaim/memory-limiter.js';
import type { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { ALWAYS, type KeyWrite, type Lifetime } from '../../../../src/protocol/requests.js';
import { NEWEST_FORMATS } from '../../../support/newest-formats.js';
import { bytes, SMALL_LAYOUT } from '../store-fixture.js';
import { newReplica } from './mixed-history.js';

export const VALUE = new Uint8Array(200);
/** About this many values fit. */
const CAPACITY = 1_500;
const LIVE_BYTES = CAPACITY * 228;
export const TTL: Lifetime = { type: 'ttl', ttlMs: 1e9 };

export const set = (
  key: Uint8Array,
  lifetime: Lifetime = TTL,
  value: Uint8Array = VALUE,
): Extract<KeyWrite, { type: 'set' }> => ({
  type: 'set',
  key,
  value,
  lifetime,
  condition: ALWAYS,
  returnOld: false,
});

export class Cache {
  store = newReplica();
  /** In raft mode, a replica that applies the same log and serves no reads. */
  follower: SegmentKvStore | undefined;
  private readonly liveBytes: number;
  private keys = 0;

  /** @param scale Multiplies the memory, but not the unit of `fill`. */
  constructor(mode: 'ecc' | 'raft', policy: EvictionPolicy, evictsCollections = true, scale = 1) {
    this.liveBytes = scale * LIVE_BYTES;
    const maxBytes = mode === 'raft' ? 1.3 * this.liveBytes : Infinity;
    this.store.setMemoryRules({ maxBytes, policy, evictsCollections, ...NEWEST_FORMATS });
    if (mode === 'raft') return;
    const state = { policy, isTight: false, isAmple: false, mayClean: true, isReleasing: false };
    this.store.segmentStore.limiter.share({
      ...state,
      mayOpenForMoves: () => true,
      frees: () => true,
      isShared: () => false,
    });
  }

  write(request: KeyWrite): void {
    const { store } = this;
    const { segmentStore } = store;
    const { protectedLifetimes: _inForce, ...settings } = store.memoryRules;
    const rules = { ...settings, ...protectionRule(store.wantedLifetimes) };
    const marks = store.takeReadMarks();
    for (const replica of this.follower === undefined ? [store] : [store, this.follower]) {
      if (!segmentStore.limiter.usesNodeLimit) replica.setMemoryRules(rules);
      replica.applyReadMarks(marks);
      if (replica.apply(request).type === 'rejected') expect.fail('a write was refused');
    }
    while (segmentStore.limiter.usesNodeLimit && segmentStore.partition.table.liveBytes > this.liveBytes)
      expect(segmentStore.reclaimStep(0, SMALL_LAYOUT.largestBytes / 2)).toBe(true);
  }

  /** Writes new keys for this share of the capacity, and returns them. */
  fill(share: number, writeOf: (key: Uint8Array) => KeyWrite = set): readonly Uint8Array[] {
    const keys = Array.from({ length: share * CAPACITY }, () => bytes(`key ${this.keys++}`));
    for (const key of keys) this.write(writeOf(key));
    return keys;
  }

  read(key: Uint8Array): boolean {
    const reply = this.store.read({ type: 'get', key }, 0);
    return reply.type === 'get' && reply.value !== null;
  }

  /** Reads the keys, writes those that are missing, and returns their number. */
  lookAside(keys: readonly Uint8Array[]): number {
    const missing = keys.filter((key) => {
      const isMiss = !this.read(key);
      if (isMiss) this.write(set(key));
      return isMiss;
    });
    return missing.length;
  }

  countMissing(keys: readonly Uint8Array[]): number {
    return keys.filter((key) => this.store.segmentStore.lookUp(key, 0) !== 'hit').length;
  }
}
