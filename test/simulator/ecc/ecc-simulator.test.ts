import { expect, test } from 'vitest';
import { describeFailure } from '../describe.js';
import { run } from '../run.js';

// Among what it evicts are fragments of values that are being written.
test('under a small cap that large values fill while they are written, no node holds more than it may', async () => {
  const report = await run(9879, 'ecc');
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
});

test('whose turn still hangs when all is healed may be passed over (I24)', async () => {
  const report = await run(406, 'ecc');
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
});

test('a run of ecc mode is the same again for the same seed', async () => {
  const first = await run(5, 'ecc');
  const second = await run(5, 'ecc');
  expect(first.verdict.type, describeFailure(first)).toBe('passed');
  expect(second.traceHash).toBe(first.traceHash);
  expect(second.history).toEqual(first.history);
});
