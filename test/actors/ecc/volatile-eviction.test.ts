/** Tests how much the `volatile` policies evict on three nodes with RS(2,1), when many keys have no TTL. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

const LIMIT_BYTES = 48 * 1024 * 1024;
const HOUR_MS = 3_600_000;
const BATCH_BYTES = 50_000;

interface Mixture {
  readonly policy: EvictionPolicy;
  readonly valueBytes: number;
  /** The share of the keys that have a TTL while the cache fills. */
  readonly percent: number;
}

test.each<Mixture>([
  { policy: 'volatile-lru', valueBytes: 4_000, percent: 1 },
  { policy: 'ttl', valueBytes: 4_000, percent: 1 },
  { policy: 'volatile-lru', valueBytes: 4_000, percent: 10 },
  { policy: 'ttl', valueBytes: 4_000, percent: 10 },
  { policy: 'volatile-lru', valueBytes: 30_000, percent: 10 },
  { policy: 'volatile-lru', valueBytes: 300_000, percent: 10 },
  { policy: 'ttl', valueBytes: 4_000, percent: 100 },
])(
  '$policy evicts about what is written if $percent% of the values of $valueBytes bytes have a TTL',
  async (mixture) => {
    const { policy, valueBytes, percent } = mixture;
    const cluster = new VirtualNodes(3, () => ({ maxBytes: LIMIT_BYTES, policy }));
    await cluster.updateMap(5, newMap(2, 1));
    const prng = new Prng(1);
    const value = new Uint8Array(valueBytes).fill(7);
    const evicted = (): number =>
      cluster.nodes.flatMap(({ side }) => side.stores).reduce((sum, { evictor }) => sum + evictor.evicted, 0);
    let [written, expiring, refused] = [0, 0, 0];
    const write = async (expiringPercent: number, count: number): Promise<void> => {
      const requests = Array.from({ length: count }, (): KvRequest => {
        const hasTtl = prng.chance(expiringPercent, 100);
        if (hasTtl) expiring++;
        const lifetime = hasTtl ? ({ type: 'ttl', ttlMs: prng.between(HOUR_MS, 2 * HOUR_MS) } as const) : NO_EXPIRY;
        return { type: 'set', key: Buffer.from(`k${written++}`), value, lifetime, condition: ALWAYS, returnOld: false };
      });
      const outcomes = await cluster.executeAll(requests, 5_000, () => undefined);
      refused += outcomes.filter((outcome) => outcome === undefined || outcome instanceof DcacheError).length;
    };

    while (evicted() === 0 && refused === 0) await write(percent, Math.ceil(BATCH_BYTES / valueBytes));
    const before = expiring;
    let fewest = before;
    while (expiring < before + Math.min(2 * before, 2_000)) {
      await write(100, 10);
      fewest = Math.min(fewest, expiring - refused - evicted());
    }

    expect(refused).toBe(0);
    // `volatile-lru` empties whole segments, so one of them comes on top of the share.
    const maxLost = before * (percent === 100 ? 0.02 : 0.1) + STANDARD_LAYOUT.largestBytes / valueBytes;
    expect(before - fewest).toBeLessThan(maxLost);
    expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
  },
);
