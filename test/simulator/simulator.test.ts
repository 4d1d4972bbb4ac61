import { describe, expect, test } from 'vitest';
import { TRIES_ALL } from '../support/effort.js';
import { describeFailure } from './describe.js';
import { run } from './run.js';

/** The first of those that many-seeds.test.ts goes through. */
const SEEDS = 12;

test.skipIf(TRIES_ALL)(`a simulated cluster keeps its promises under ${SEEDS} seeds`, async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const report = await run(seed, 'raft');
    expect(report.verdict.type, describeFailure(report)).toBe('passed');
  }
});

describe('a run', () => {
  test.each([3, 7, 30])('is the same again for the same seed: %i', async (seed) => {
    const first = await run(seed, 'raft');
    const second = await run(seed, 'raft');
    expect(second.traceHash).toBe(first.traceHash);
    expect(second.history).toEqual(first.history);
  });

  test('is another one for another seed', async () => {
    const hashes = new Set<string>();
    for (const seed of [3, 7, 30]) hashes.add((await run(seed, 'raft')).traceHash);
    expect(hashes.size).toBe(3);
  });
});
