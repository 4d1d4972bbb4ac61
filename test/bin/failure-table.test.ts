/** Checks that the simulator faults and test files which docs/internals/testing.md lists for each failure exist. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { ECC_FAULTS, RAFT_FAULTS } from '../simulator/fault-counts.js';

const TESTS = join(import.meta.dirname, '..');
const HEADING = '## Failure coverage';
const MIN_ROWS = 24;

const text = readFileSync(join(TESTS, '../docs/internals/testing.md'), 'utf8');
const section = text.slice(text.indexOf(HEADING)).split(/^## /m)[1] ?? '';
const rows = section
  .split('\n')
  .filter((line) => line.startsWith('| '))
  .slice(2)
  .map((line) => line.split('|').map((cell) => cell.trim()))
  .map(([, failure = '', simulator = '', tests = '']) => ({ failure, simulator, tests }));

/** What is between double quotes. */
const quoted = (cell: string): string[] => [...cell.matchAll(/"([^"]+)"/g)].map(([, words = '']) => words);

test('there is a row for every failure', () => {
  expect(rows.length).toBeGreaterThanOrEqual(MIN_ROWS);
});

describe.each(rows)('$failure', ({ simulator, tests }) => {
  test('names fault kinds of the simulator', () => {
    const faults: readonly string[] = simulator.startsWith('raft: ') ? RAFT_FAULTS : ECC_FAULTS;
    for (const name of quoted(simulator)) expect(faults).toContain(name);
  });

  test('names existing test files', () => {
    const files = [...tests.matchAll(/`([^`]+)`/g)].map(([, file = '']) => file);
    expect(files.length).toBeGreaterThan(0);
    expect(files.filter((file) => !existsSync(join(TESTS, file)))).toEqual([]);
  });
});
