import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import { StoredLimit } from '../../../src/node/memory/stored-limit.js';

const MIB = 1024 ** 2;
const MACHINE = { memoryBytes: 16_384 * MIB, heapLimitBytes: Infinity, hosts: [] };

let dataDir: string;

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  mkdirSync(join(dataDir, 'log'));
  return () => rmSync(dataDir, { recursive: true });
});

/** Returns the limit of one of five nodes that starts with this much data. */
async function startWith(neededMib: number, cgroupMib = Infinity): Promise<number> {
  const limits = { memoryBytes: cgroupMib * MIB, openFiles: Infinity, machine: MACHINE };
  const config = resolveConfig({ nodes: 5, dataDir }, 1, limits);
  const stored = new StoredLimit(config, NULL_LOGGER);
  stored.keep(neededMib * MIB, true);
  await stored.saved;
  return config.memoryRules.maxBytes / MIB;
}

test('data that was stored without a limit gets room once, and restarts of the full cache add none', async () => {
  expect([await startWith(1_900), await startWith(2_375), await startWith(100)]).toEqual([2_375, 2_375, 1_912]);
});

test('a cache that has filled its derived limit keeps that limit', async () => {
  expect([await startWith(0), await startWith(1_912)]).toEqual([1_912, 1_912]);
});

test('so does one of 0.11.0, which derived the same limit from its cgroup', async () => {
  expect(await startWith(622, 5 * 1_024)).toBe(622);
});
