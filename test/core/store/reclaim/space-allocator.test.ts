import { describe, expect, it } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { FORMAT_RULES } from '../../../../src/core/store/formats.js';
import { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { hashOfStore } from '../../../../src/core/store/snapshot/state-hash.js';

const KIB = 1024;
const MIB = KIB * KIB;

/** A store of raft mode in which every tenth key has no TTL, so that eviction alone empties no segment. */
class FullStore {
  readonly store: SegmentStore;
  private readonly value: Uint8Array;
  private keys = 0;

  constructor(maxBytes: number, valueBytes: number, policy: EvictionPolicy, protectsKeys: boolean) {
    const store = (this.store = new SegmentStore({ hash: new SipKeyHash({ low: 1, high: 2 }), maxBytes, policy }));
    const rules = FORMAT_RULES.slice(0, protectsKeys ? undefined : FORMAT_RULES.indexOf('protectsKeys'));
    for (const rule of rules) store.limiter.formats[rule] = true;
    this.value = new Uint8Array(valueBytes);
    while (store.partition.table.liveBytes + 2 * valueBytes < store.limiter.liveLimitBytes) this.set(this.keys++);
  }

  overwrite(share: number): void {
    for (let count = 0; count < share * this.keys; count++) this.set((count * 7919) % this.keys);
  }

  readAll(): void {
    for (let number = 0; number < this.keys; number++) this.store.touch(fromLatin1(`key:${number}`));
  }

  expectFull(): void {
    const { limiter, values } = this.store;
    expect(values.keyCount).toBeGreaterThan(0.8 * this.keys);
    expect(limiter.chargedBytes).toBeLessThanOrEqual(limiter.maxBytes);
  }

  private set(number: number): void {
    this.store.set(fromLatin1(`key:${number}`), this.value, 1, 1, number % 10 === 0 ? 0 : 1e9);
  }
}

describe('a full store of raft mode', () => {
  /** The bitmaps of read marks are charged when a segment is first read, as all are by a backup. */
  function afterBackup(protectsKeys: boolean): FullStore {
    const full = new FullStore(48 * MIB, 16 * KIB, 'volatile-lru', protectsKeys);
    full.overwrite(0.3);
    full.readAll();
    expect(full.store.limiter.mayOpen(256 * KIB, true)).toBe(false);
    return full;
  }

  it('keeps its keys when read marks have used up the reserve for moves', () => {
    const full = afterBackup(true);
    full.overwrite(0.1);
    full.expectFull();
  });

  it.each(['ttl', 'volatile-lru', 'noeviction'] as const)(
    'cleans with %s under a limit equal to its usage',
    (policy) => {
      const full = new FullStore(16 * MIB, 4 * KIB, policy, true);
      full.overwrite(0.3);
      full.store.setLimit(full.store.limiter.chargedBytes, policy);
      full.overwrite(0.1);
      full.expectFull();
    },
  );

  it('keeps cleaning while it evicts for records that span many segments', () => {
    const full = new FullStore(16 * MIB, KIB, 'volatile-lru', true);
    full.store.allocator.makeSpaceForAll(2 * MIB, 4 * KIB);
    full.expectFull();
  });

  it('replays entries from before cluster version 11 unchanged', () => {
    const marked = afterBackup(false);
    marked.overwrite(0.1);
    const { store } = new FullStore(16 * MIB, KIB, 'volatile-lru', false);
    expect(() => store.allocator.makeSpaceForAll(2 * MIB, 4 * KIB)).toThrow(/no free memory/);
    expect([marked.store, store].map((each) => hashOfStore(each)).join(' ')).toBe('821978b881ebac44 bc0dc85a2f298907');
  });
});
