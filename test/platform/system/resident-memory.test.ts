import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import {
  ownResidentBytes,
  parseResidentBytes,
  processResidentBytes,
} from '../../../src/platform/system/resident-memory.js';

const MIB = 2 ** 20;

test('counts anonymous and shared pages, but not file-backed pages', () => {
  const status = 'VmRSS:\t    7000 kB\nRssAnon:\t    1000 kB\nRssFile:\t    5800 kB\nRssShmem:\t     200 kB\n';
  expect(parseResidentBytes(status)).toBe(1_200 * 1024);
});

test('uses the total where the kernel does not report the parts', () => {
  expect(parseResidentBytes('Name:\tnode\nVmRSS:\t7000 kB\n')).toBe(7_000 * 1024);
});

test('is unknown for a zombie and for a process that has exited', () => {
  expect(parseResidentBytes('Name:\tnode\nState:\tZ (zombie)\n')).toBeUndefined();
  expect(processResidentBytes(spawnSync(process.execPath, ['--version']).pid)).toBeUndefined();
});

test('includes memory that this process has written to', () => {
  const written = Buffer.alloc(128 * MIB, 1);
  expect(ownResidentBytes()).toBeGreaterThan(written.length);
  expect(written.at(-1)).toBe(1);
});
