/** Performs short nemesis runs on real processes for the test suite. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterShape } from '../../src/bench/cluster/shape.js';
import type { Code } from '../../src/core/cluster/code-layout.js';
import { requireBuild } from '../support/dist.js';
import { MAX_WAIT_MS } from '../support/until.js';
import type { RunArguments } from './arguments.js';
import { kindsFor } from './faults.js';
import { describeFailure, describeReport, type RunReport } from './report.js';
import type { Protocol } from './protocols.js';
import { runNemesis } from './run.js';

export const LIVE_TIMEOUT_MS = 900_000;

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
    kinds: kindsFor(shape.mode === 'raft'),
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
  const report = await runNemesis(args, folder, () => undefined);
  expect(report.verdict.type, `${describeReport(report)}\n${describeFailure(report, folder)}`).toBe('passed');
  rmSync(folder, { recursive: true });
  return report;
}

/** Counts the faults of all kinds. */
export function faultsIn(report: RunReport): number {
  return [...report.faults.values()].reduce((sum, count) => sum + count, 0);
}
