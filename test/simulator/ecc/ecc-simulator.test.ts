import { expect, test } from 'vitest';
import { TRIES_ALL } from '../../support/effort.js';
import { describeFailure } from '../describe.js';
import { run } from '../run.js';

// The first of those that many-seeds.test.ts goes through.
test.skipIf(TRIES_ALL).each([1, 2])(
  'a simulated cluster of ecc mode keeps its promises under seed %i',
  async (seed) => {
    const report = await run(seed, 'ecc');
    expect(report.verdict.type, describeFailure(report)).toBe('passed');
  },
);

// Among what it evicts are fragments of values that are being written.
test.runIf(TRIES_ALL)(
  'under a small cap that large values fill while they are written, no node holds more than it may',
  async () => {
    const report = await run(9879, 'ecc');
    expect(report.verdict.type, describeFailure(report)).toBe('passed');
  },
);

test.runIf(TRIES_ALL)('whose turn still hangs when all is healed may be passed over (I24)', async () => {
  const report = await run(406, 'ecc');
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
});

// Two whole runs take too long for every change.
test.runIf(TRIES_ALL)('a run of ecc mode is the same again for the same seed', async () => {
  const first = await run(5, 'ecc');
  const second = await run(5, 'ecc');
  expect(first.verdict.type, describeFailure(first)).toBe('passed');
  expect(second.traceHash).toBe(first.traceHash);
  expect(second.history).toEqual(first.history);
});
