/** Tests that a full `lru` cache on three nodes with RS(2,1) keeps its keys while they are only overwritten. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { ALWAYS, type Condition, type KvRequest, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

const BATCH = 25;
const VALUE = new Uint8Array(8_000).fill(7);

test('overwrites of equal size evict at most 3% of the keys', async () => {
  const cluster = new VirtualNodes(3, () => ({ maxBytes: 64 * 1024 * 1024, policy: 'lru' }));
  await cluster.updateMap(5, newMap(2, 1));
  const evicted = (): number =>
    cluster.nodes.flatMap(({ side }) => side.stores).reduce((sum, { evictor }) => sum + evictor.evicted, 0);
  const write = async (nextKey: () => number, condition: Condition): Promise<void> => {
    const requests = Array.from({ length: BATCH }, (): KvRequest => {
      const key = Buffer.from(`key ${String(nextKey()).padStart(6, '0')}`);
      return { type: 'set', key, value: VALUE, lifetime: NO_EXPIRY, condition, returnOld: false };
    });
    const outcomes = await cluster.executeAll(requests, 5_000, () => undefined);
    expect(outcomes.filter((outcome) => outcome === undefined || outcome instanceof DcacheError)).toEqual([]);
  };
  let keys = 0;
  while (evicted() <= keys / 20) await write(() => keys++, ALWAYS);

  const before = evicted();
  const prng = new Prng(1);
  for (let i = 0; i < keys / 2; i += BATCH) await write(() => prng.below(keys), { type: 'present' });
  expect(evicted() - before).toBeLessThan(0.03 * (keys - before));
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});
