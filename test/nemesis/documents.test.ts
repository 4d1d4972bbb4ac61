import { expect, test } from 'vitest';
import { findAnomaly } from './documents.js';

test.each([
  [2, [0, 2], undefined],
  [3, [0, 2, 1], undefined],
  [4, [0, 2], 'an increment was repeated'],
  [1, [0, 2], 'an increment was lost'],
  [2, [0, 2, 2], 'an append was repeated'],
  [2, [0, 1], 'an append was lost'],
])('the anomaly of the count %i with the ids %j is: %s', (count, ids, anomaly) => {
  expect(findAnomaly({ increments: [1, undefined, 2], appends: [1, undefined, 2] }, { count, ids })).toBe(anomaly);
});
