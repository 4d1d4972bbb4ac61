import { expect, test } from 'vitest';
import { parseUnitCosts, type SizeCosts } from './unit-costs.js';

const FIGURES = { getUs: 1, setUs: 2, setBytes: 3, bytesPerKey: 4 };
const at = (size: number): SizeCosts => ({ size, dcache: FIGURES, valkey: FIGURES });
const saved = (...results: readonly unknown[]): string => JSON.stringify({ machine: 'm', results });

test('reads saved costs in order of size', () => {
  expect(parseUnitCosts(`\uFEFF${saved(at(9), at(5))}\r\n`)).toEqual({ machine: 'm', results: [at(5), at(9)] });
});

test.each([
  ['cluster,keyBytes', 'it is not JSON'],
  ['[]', 'the content is missing or invalid'],
  [saved(at(5), { ...at(9), valkey: { ...FIGURES, setUs: -1 } }), 'results.1.valkey.setUs is missing or invalid'],
  [saved(at(5)), 'at least two sizes'],
  [saved(at(5), at(5)), 'each measured once'],
])('refuses %s', (text, message) => {
  expect(() => parseUnitCosts(text)).toThrow(message);
});
