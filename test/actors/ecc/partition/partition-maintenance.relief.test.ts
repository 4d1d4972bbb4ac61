import { expect, test, vi } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { ServedPartition } from './served-partition.js';

test.each([
  ['lru', true],
  ['ttl', false],
] as const)(
  'with %s, an acting primary that can free no shard yet expects to help a full member: %s',
  (policy, expected) => {
    const served = new ServedPartition();
    const { store, memory } = served.primary;
    store.set(fromLatin1('key'), fromLatin1('value'), 1, 0);
    served.dropAll();
    store.limiter.policy = policy;
    vi.spyOn(store.limiter, 'frees').mockReturnValue(false);
    vi.spyOn(store.limiter, 'isShared').mockReturnValue(true);
    const onPeerReclaim = vi.spyOn(memory, 'onHelped');
    served.service.maintenance.reclaim('evict-for-members', 2_048);
    expect(served.rebuilds).toEqual([]);
    expect(onPeerReclaim).toHaveBeenCalledExactlyOnceWith(expected);
  },
);
