import { expect, test } from 'vitest';
import { describeFailure } from '../describe.js';
import { run } from '../run.js';

// Among what it evicts are fragments of values that are being written.
test('no node exceeds a small memory limit while large values are being written', async () => {
  const report = await run(9879, 'ecc');
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
});

test('a client whose request still hangs after all faults are healed may be skipped (I24)', async () => {
  const report = await run(406, 'ecc');
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
});

test('a run of ecc mode is deterministic for a seed', async () => {
  const first = await run(5, 'ecc');
  const second = await run(5, 'ecc');
  expect(first.verdict.type, describeFailure(first)).toBe('passed');
  expect(second.traceHash).toBe(first.traceHash);
  expect(second.history).toEqual(first.history);
});
