import { expect, test } from 'vitest';
import { fittingTable, plainTable } from '../../../src/cli/tables/tables.js';

const HEAD = ['node', 'address', 'role', 'keys'];
const ROWS = [['n1', '127.0.0.1:7101', 'leader', 5]];

test('a table drops its lowest-priority columns until it fits', () => {
  const shown = (maxColumns: number): string[] =>
    (fittingTable(HEAD, ROWS, ['node', 'keys'], maxColumns).split('\n')[0] ?? '').trim().split(/\s+/);
  expect(shown(Infinity)).toEqual(HEAD);
  expect(fittingTable(HEAD, ROWS, [], 80)).toBe(plainTable(HEAD, ROWS));
  expect(shown(40)).toEqual(['node', 'address', 'keys']);
  expect(shown(20)).toEqual(['node', 'keys']);
  expect(shown(1)).toEqual(['node']);
});
