import { expect, test } from 'vitest';
import { FORMAT_RULES, formatLevelOf, formatRulesOf, NEWEST_FORMATS } from '../../../src/core/store/formats.js';

test.for([0, ...FORMAT_RULES.map((_, i) => i + 1)])('the first %i rules follow from their number', (level) => {
  const rules = formatRulesOf(level);
  expect(Object.keys(rules)).toEqual(FORMAT_RULES.slice(0, level));
  expect(formatLevelOf(rules)).toBe(level);
});

test('a leader logs every rule', () => {
  expect(Object.keys(NEWEST_FORMATS)).toEqual(FORMAT_RULES);
});
