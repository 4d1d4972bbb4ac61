/** Bounds what a request costs three ecc nodes together (docs/internals/architecture.md#the-cost-of-a-request). */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Child } from '../support/child.js';

/**
 * Calls have a margin of 5%. Bytes have 10%, because they vary with the version of Node; optimised code allocates about
 * a third as much. Tasks are timers, ticks and write requests, and frames are those between nodes.
 */
const BOUNDS = {
  'local GET': { calls: 235, bytes: 3_900, promises: 0, tasks: 0, frames: 0, encodings: 0 },
  'local SET': { calls: 1_320, bytes: 22_800, promises: 0, tasks: 0, frames: 2, encodings: 0 },
  'local EVAL': { calls: 2_410, bytes: 49_000, promises: 9, tasks: 0, frames: 2, encodings: 0 },
  'forwarded GET': { calls: 570, bytes: 11_400, promises: 0, tasks: 0, frames: 2, encodings: 0 },
  'forwarded SET': { calls: 1_630, bytes: 30_600, promises: 0, tasks: 0, frames: 4, encodings: 0 },
  'forwarded EVAL': { calls: 2_820, bytes: 60_500, promises: 9, tasks: 0, frames: 4, encodings: 1 },
  // These count transaction messages. The applies of an MSET outlast its reply, so it has a wider margin.
  'ten-key MGET': { calls: 4_650, bytes: 135_000, promises: 72, frames: 8, messages: 4 },
  'ten-key MSET': { calls: 36_000, bytes: 950_000, messages: 26, requestFrames: 6 },
};

test('requests stay within their bounds', { timeout: 300_000 }, async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'dcache-costs-'));
  const execArgv = ['--max-opt=0', '--sampling-heap-profiler-suppress-randomness'];
  const child = new Child('nodes', [join(import.meta.dirname, 'request-costs.mjs'), cwd], { cwd, execArgv });
  onTestFinished(async () => {
    if (child.running) child.signal('SIGKILL');
    await child.exited;
    rmSync(cwd, { recursive: true, force: true });
  });
  expect((await child.exited).exitCode, child.tail).toBe(0);

  const costs = JSON.parse(child.stdout) as Record<string, Record<string, number>>;
  for (const [request, bounds] of Object.entries(BOUNDS)) {
    for (const [name, bound] of Object.entries(bounds)) {
      const count = costs[request]?.[name];
      expect.soft(count, `${name} of a ${request}`).toBeLessThanOrEqual(bound);
      expect
        .soft(count, `${name} of a ${request}: lower the bound, or repair the counter`)
        .toBeGreaterThanOrEqual(bound / 2);
    }
  }
});
