/** Performs short nemesis runs on real processes for the test suite. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterShape } from '../../src/bench/cluster/shape.js';
import type { Code } from '../../src/core/cluster/code-layout.js';
import { requireBuild } from '../support/dist.js';
import { HAS_FIXED_SEEDS, seedOf } from '../support/seeds.js';
import { MAX_WAIT_MS } from '../support/until.js';
import type { RunArguments } from './arguments.js';
import { kindsFor } from './faults.js';
import { describeFailure, describeReport, type RunReport } from './report.js';
import type { Protocol } from './protocols.js';
import { drawRound } from './round.js';
import { runNemesis } from './run.js';

export const LIVE_TIMEOUT_MS = 900_000;

/**
 * Returns the seed of a short run. A fresh seed is advanced until the first round omits no kind of fault and has no long
 * gaps, since the run might otherwise end without the faults that its test expects.
 */
export function shortRunSeed(fixed: number, kinds: RunArguments['kinds']): number {
  if (HAS_FIXED_SEEDS) return fixed;
  for (let seed = seedOf(fixed); ; seed++) {
    const round = drawRound(seed, 1, kinds, Infinity, '');
    if (round.kinds.length === kinds.length && round.maxGapMs <= 1_500) return seed;
  }
}

export function expectToPass(
  shape: ClusterShape,
  seed: number,
  seconds: number,
  protocol: Protocol = 'grpc',
  reshapeTo?: Code,
): Promise<RunReport> {
  return expectRunToPass({
    shape,
    protocol,
    reshapeTo,
    seed,
    firstRound: 1,
    lengthMs: seconds * 1_000,
    kinds: kindsFor(shape.mode),
    network: 'proxies',
    redundancyBoundMs: MAX_WAIT_MS,
    output: undefined,
    trace: false,
  });
}

/** Fails, saying where the history and the logs are, unless the run passes. */
export async function expectRunToPass(args: RunArguments): Promise<RunReport> {
  requireBuild();
  const folder = mkdtempSync(join(tmpdir(), 'dcache-nemesis-'));
  const report = await runNemesis({ ...args, seed: shortRunSeed(args.seed, args.kinds) }, folder, () => undefined);
  expect(report.verdict.type, `${describeReport(report)}\n${describeFailure(report, folder)}`).toBe('passed');
  rmSync(folder, { recursive: true });
  return report;
}

/** Counts the faults of all kinds. */
export function faultsIn(report: RunReport): number {
  return [...report.faults.values()].reduce((sum, count) => sum + count, 0);
}
