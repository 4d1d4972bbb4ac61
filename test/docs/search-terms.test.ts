/** Checks that the terms which a Redis operator searches for lead to the right page, from the index and by full-text search. */
import { relative } from 'node:path';
import { expect, test } from 'vitest';
import { PAGES, read } from './pages.js';

const TERMS: Readonly<Record<string, readonly string[]>> = {
  'docs/guides/client-failover.md': ['failover', 'Sentinel'],
  'docs/guides/client-side-caching.md': ['client-side caching'],
  'docs/guides/concepts.md': ['erasure coding', 'Reed-Solomon', 'glossary'],
  'docs/guides/consistency.md': ['atomic', 'consistency', 'stale', 'transaction'],
  'docs/guides/data-types.md': ['blocking', 'HyperLogLog', 'bitmap', 'geospatial'],
  'docs/guides/migration.md': ['migration'],
  'docs/guides/pub-sub.md': ['pub/sub'],
  'docs/guides/queues.md': ['consumer group'],
  'docs/guides/redis-compatibility.md': ['compatibility'],
  'docs/operations/backup.md': ['backup', 'restore', 'point-in-time'],
  'docs/operations/disaster-recovery.md': ['disaster'],
  'docs/operations/eviction.md': ['TTL', 'eviction', 'maxmemory'],
  'docs/operations/high-availability.md': [
    'high availability',
    'fault tolerance',
    'network partition',
    'split brain',
    'replica',
  ],
  'docs/operations/monitoring.md': ['monitoring'],
  'docs/operations/persistence.md': ['durability', 'AOF', 'RDB'],
  'docs/operations/scaling.md': ['scaling', 'rebalance'],
  'docs/operations/security.md': ['mTLS', 'ACL', 'authentication'],
  'docs/operations/sizing.md': ['sizing', 'CPU'],
  'docs/operations/troubleshooting.md': ['troubleshooting', 'hot key', 'big key'],
  'docs/operations/upgrade.md': ['rolling', 'rollback'],
  'docs/reference/performance.md': ['throughput', 'latency'],
  'docs/operations/kubernetes.md': ['Helm', 'Kubernetes'],
};

const index = read('docs/README.md').split('\n');
const searches = Object.entries(TERMS).flatMap(([page, terms]) => terms.map((term) => ({ term, page })));

test.for(searches)('$term leads to $page', ({ term, page }) => {
  const pattern = new RegExp(`\\b${term}`, 'i');
  const withoutTargets = (text: string): string => text.replaceAll(/\]\([^)]*\)/g, ']');
  const entry = index.find((line) => line.startsWith('- ') && line.includes(`](${relative('docs', page)})`)) ?? '';
  expect(withoutTargets(entry)).toMatch(pattern);
  expect(withoutTargets(read(page))).toMatch(pattern);
});

test('the README says in its first paragraph what dcache is', () => {
  const [, paragraph] = read('README.md').split('\n\n');
  expect(paragraph).toMatch(/Redis protocol.*Reed-Solomon erasure coding/);
});

test('the figures of the README and its picture are those of the performance page', () => {
  const shown = read('README.md') + read('docs/images/resident-memory.svg');
  // readme-bills.test.ts checks the amounts of money.
  const figures = shown.match(/(?<!\$)\b\d+,(?!000\b)\d{3}\b/g) ?? [];
  const performance = read('docs/reference/performance.md');
  expect(figures.length).toBeGreaterThan(0);
  expect(figures.filter((figure) => !performance.includes(` ${figure} `))).toEqual([]);
});

test.for(PAGES)('%s calls no client, node or user "he"', (page) => {
  expect(read(page).match(/.*\b(?:he|him|his|himself)\b.*/gi) ?? []).toEqual([]);
});
