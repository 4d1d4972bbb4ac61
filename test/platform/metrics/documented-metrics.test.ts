/** docs/reference/metrics.md is generated from the table of metrics, so a row that no code feeds would document a metric that does not exist. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { METRIC_NAMES, METRICS } from '../../../src/base/metrics.js';

const SOURCE = join(import.meta.dirname, '../../../src');

// Counters are exported as 0 from the start, so a scrape (test/process/metrics.test.ts) does not show whether anything counts them.
test('every documented metric is updated by some code', () => {
  const code = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => readFileSync(join(SOURCE, path), 'utf8'))
    .join('\n');
  const neverRecorded = METRIC_NAMES.filter(
    (name) => !new RegExp(`\\.${METRICS[name].type}\\(\\s*'${name}'`).test(code),
  );
  expect(neverRecorded).toEqual([]);
});
