import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { KINDS } from '../kinds.js';
import { WORKLOADS } from './catalog.js';

test('the catalog has the workload of every file', () => {
  const files = readdirSync(new URL('.', import.meta.url)).filter((name) => name.endsWith('.workload.ts'));
  expect(new Set(WORKLOADS.map(({ name }) => name)).size).toBe(files.length);
});

// many-seeds.ts verifies that the runs reach them.
test('every store request and log command has a workload', () => {
  const covered = new Set(WORKLOADS.flatMap(({ covers }) => covers));
  expect(KINDS.filter((kind) => !covered.has(kind))).toEqual([]);
});
