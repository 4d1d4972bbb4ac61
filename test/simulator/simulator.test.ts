import { describe, expect, test } from 'vitest';
import { run } from './run.js';

describe('a run', () => {
  test.each([3, 7, 30])('is deterministic for a seed: %i', async (seed) => {
    const first = await run(seed, 'raft');
    const second = await run(seed, 'raft');
    expect(second.traceHash).toBe(first.traceHash);
    expect(second.history).toEqual(first.history);
  });

  test('differs for another seed', async () => {
    const hashes = new Set<string>();
    for (const seed of [3, 7, 30]) hashes.add((await run(seed, 'raft')).traceHash);
    expect(hashes.size).toBe(3);
  });
});
