/** Tests that a full cache keeps the keys that are in use (I100), on the store of each mode. */
import { describe, expect, test } from 'vitest';
import { type KeyWrite, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { bytes } from '../store-fixture.js';
import { Cache, set, TTL, VALUE } from './evicting-cache.js';

const setField = (key: Uint8Array): KeyWrite => ({
  type: 'change-hash',
  key,
  change: { type: 'set', fields: [{ name: bytes('f'), value: VALUE }] },
});

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  test('strings displace hashes that nobody reads, unless collections are protected', () => {
    const [cache, upgraded] = [new Cache(mode, 'lru'), new Cache(mode, 'lru', false)];
    cache.fill(1.2, setField);
    expect(cache.countMissing(cache.fill(0.5))).toBe(0);
    const hashes = upgraded.fill(0.25, setField);
    upgraded.fill(3);
    expect(upgraded.countMissing(hashes)).toBe(0);
  });

  describe.each(['lru', 'volatile-lru'] as const)('under %s', (policy) => {
    test('keys that only writes use outlast scans of more than the capacity', () => {
      const cache = new Cache(mode, policy);
      const uses: readonly ((key: Uint8Array, round: number) => KeyWrite)[] = [
        (key) => set(key),
        (key) => ({ ...set(key), condition: { type: 'absent' } }),
        (key) => ({ type: 'append', key, value: bytes('x') }),
        (key, round) => ({ type: 'expire', key, lifetime: { type: 'ttl', ttlMs: 1e8 + round } }),
      ];
      const sessions = cache.fill(0.1);
      for (let round = 0; round < 6; round++) {
        for (const [i, key] of sessions.entries()) cache.write(uses[i % uses.length]!(key, round));
        cache.fill(1.2);
        expect(cache.countMissing(sessions)).toBe(0);
      }
    });

    test('a new working set replaces an abandoned one', () => {
      const cache = new Cache(mode, policy);
      const abandoned = cache.fill(0.7);
      for (let pass = 0; pass < 8; pass++) {
        cache.lookAside(abandoned);
        cache.fill(0.1);
      }
      const keys = cache.fill(0.7);
      expect(Array.from({ length: 7 }, () => cache.lookAside(keys)).at(-1)).toBe(0);
    });

    test('hot keys stay although they fill many consecutive segments, and so does a large value', () => {
      const cache = new Cache(mode, policy);
      const hot = [...cache.fill(0.5), bytes('large')];
      cache.write(set(bytes('large'), TTL, new Uint8Array(20_000)));
      for (let round = 0; round < 20; round++) {
        expect(cache.lookAside(hot)).toBe(0);
        cache.fill(0.25);
      }
    });
  });

  test('volatile-lru keeps all keys without a TTL, and stops moving them', () => {
    const cache = new Cache(mode, 'volatile-lru');
    const lasting = [bytes('large')];
    cache.write(set(bytes('large'), NO_EXPIRY, new Uint8Array(20_000)));
    for (let i = 0; i < 100; i++) {
      lasting.push(...cache.fill(0.002, setField), ...cache.fill(0.002, (key) => set(key, NO_EXPIRY)));
      cache.fill(0.01);
    }
    cache.fill(6);
    const { cleaner } = cache.store.segmentStore;
    const { movedBytes } = cleaner;
    cache.fill(2);
    expect([cache.countMissing(lasting), cleaner.movedBytes]).toEqual([0, movedBytes]);
  });
});
