import { expect, test } from 'vitest';
import { describeFailure } from '../describe.js';
import { run, runWith } from '../run.js';
import { drawParameters } from '../scenario/parameters.js';

/** Returns the first seed whose faults and settings allow all the workloads. New faults change which seeds do. */
function seedWith(workloads: readonly string[]): number {
  let seed = 1;
  while (drawParameters(seed, 'ecc', workloads).workload.names.length < workloads.length) seed++;
  return seed;
}

// Among what it evicts are fragments of values that are being written.
test('no node exceeds a small memory limit while large values are being written', async () => {
  const report = await runWith(5, drawParameters(5, 'ecc', ['history', 'full cache']));
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
  expect(report.counts['values evicted']).toBeGreaterThan(0);
  expect(report.counts['entries of partitions with large values']).toBeGreaterThan(0);
});

test('blocked clients are served in their order once all faults are healed (I24)', async () => {
  const seed = seedWith(['queue']);
  const report = await runWith(seed, drawParameters(seed, 'ecc', ['queue']));
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
  expect(report.counts['waits served in their order']).toBeGreaterThan(0);
});

test('a run of ecc mode is deterministic for a seed', async () => {
  const first = await run(5, 'ecc');
  const second = await run(5, 'ecc');
  expect(first.verdict.type, describeFailure(first)).toBe('passed');
  expect(second.traceHash).toBe(first.traceHash);
  expect(second.history).toEqual(first.history);
});
