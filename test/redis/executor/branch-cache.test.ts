import { expect, test } from 'vitest';
import { BranchCache } from '../../../src/redis/executor/branch-cache.js';

test('a branch is a cache hit only for the same store, key and version', () => {
  const [store, key, branch] = [{}, Buffer.from('key'), {}];
  const afterTwoReads = (): BranchCache => {
    const cache = new BranchCache();
    expect(cache.memoFor(store, key, 1)).toBeUndefined();
    cache.memoFor(store, key, 1)?.offer(7, branch);
    return cache;
  };
  expect(afterTwoReads().memoFor(store, Buffer.from('key'), 1)?.get(7)).toBe(branch);
  for (const [otherStore, otherKey, version] of [
    [{}, key, 1],
    [store, Buffer.from('other'), 1],
    [store, key, 2],
  ] as const) {
    const cache = afterTwoReads();
    for (let read = 0; read < 2; read++) expect(cache.memoFor(otherStore, otherKey, version)?.get(7)).toBeUndefined();
  }
});
