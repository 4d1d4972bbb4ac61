import { expect, test } from 'vitest';
import { policyMismatch, policyNotes, policyOf } from '../../../src/transfer/estimate/source-policy.js';

const sourceOf = (policyName: string | undefined, maxMemoryBytes = 100) => ({
  policyName,
  maxMemoryBytes,
  redisBytes: 100,
});

test('every policy of Redis has one that serves it', () => {
  const names = ['allkeys-lfu', 'allkeys-lrm', 'volatile-random', 'volatile-ttl', 'noeviction', undefined];
  expect(names.map((name) => policyOf(sourceOf(name)))).toEqual([
    'lru',
    'lru',
    'volatile-lru',
    'ttl',
    'noeviction',
    undefined,
  ]);
});

test.each([
  [sourceOf(undefined), undefined, 'for a cache, give --eviction lru'],
  [sourceOf('noeviction'), undefined, 'like the source, the plan evicts nothing'],
  [sourceOf('allkeys-lru'), undefined, "takes over the source's eviction policy, allkeys-lru"],
  [sourceOf('allkeys-lru'), 'ttl', 'whereas the source has allkeys-lru'],
  [sourceOf('allkeys-lru', 1_000), 'lru', 'may grow to its maxmemory of 1000 B'],
] as const)('for %j and --eviction %s, notes "%s"', (source, given, note) => {
  expect(policyNotes(source, given)).toEqual([expect.stringContaining(note)]);
});

test.each([
  [sourceOf('allkeys-lru'), 'noeviction', true],
  [sourceOf('allkeys-lru'), 'volatile-lru', true],
  [sourceOf('allkeys-lru', 0), 'noeviction', false],
  [sourceOf('allkeys-lru'), undefined, false],
  [sourceOf('noeviction'), 'lru', false],
  [sourceOf('allkeys-lfu'), 'lru', undefined],
  [sourceOf('noeviction'), undefined, undefined],
  [sourceOf(undefined), 'lru', undefined],
] as const)('whether %j is a problem for a cluster with %s: %s', (source, cluster, isProblem) => {
  expect(policyMismatch(source, cluster)?.isProblem).toBe(isProblem);
});
