/**
 * Runs the matrix with every command as a staged batch, while another client contends for the same keys. A batch takes
 * several log entries, so each row runs a sample of its cases. MATRIX_STRIDE=1 runs all of them.
 */
import { beforeAll, expect, test } from 'vitest';
import { SHAPES } from '../redis-cluster.js';
import { startStaging } from '../staging-cluster.js';
import type { Row } from './cases.js';
import {
  differencesOf,
  explains,
  knownDifferencesIn,
  lineOf,
  type Observations,
  observeReference,
  SELECTED,
} from './differences.js';
import { observe } from './observe.js';

/** It is coprime to the number of contexts, so that a row meets different states in different contexts. */
const STRIDE = Number(process.env.MATRIX_STRIDE ?? 11);
const ROWS: readonly Row[] = SELECTED.map((row, index) => ({
  ...row,
  cases: row.cases.filter((_, i) => (index + i) % STRIDE === 0),
}));

let reference: Observations;

beforeAll(async () => {
  reference = await observeReference(ROWS);
});

test.each(SHAPES)('in %s, staged commands have the replies, events and contents of Redis', async (_, shape) => {
  const { cluster, staging, ordinary } = await startStaging(shape);
  const observed = await observe(staging, ROWS, ordinary).finally(() => cluster.stop());
  const known = knownDifferencesIn(shape);
  const unknown = differencesOf(observed, reference).filter((each) => !known.some((entry) => explains(entry, each)));
  expect(unknown.map(lineOf)).toEqual([]);
});
