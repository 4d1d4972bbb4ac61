/**
 * Implements `npm run simulate`, which runs seeds and reports their findings. arguments.ts defines the flags and exit
 * codes.
 */
import { writeFileSync } from 'node:fs';
import type { Mode } from '../../src/base/ids.js';
import { kvCodec } from '../checker/history-codec.js';
import { writeHistory } from '../checker/history-file.js';
import { EXIT_CODES, HELP, parseArguments, COVERAGE_SEEDS, type Arguments } from './arguments.js';
import { commandOf, describeFailure, describeSchedule, describeSize } from './describe.js';
import { minimize } from './minimize/minimize.js';
import { applyReduction, NOTHING } from './minimize/reduction.js';
import { describePairsByMode, featuresOfRun, type RunFeatures } from './reach/feature-pairs.js';
import { describeRecords, recordFeatures } from './reach/records.js';
import { runWith, type RunReport } from './run.js';
import { drawParameters } from './scenario/parameters.js';
import { Totals } from './totals.js';
import { linePrinter } from './trace-logger.js';

/** The maximum number of runs for minimization. */
const MAX_MINIMIZING_RUNS = 600;

/** Runs the command and returns its exit code. It throws only for a bug in the simulator. */
export async function simulate(args: readonly string[], out: (line: string) => void): Promise<number> {
  const parsed = parseArguments(args);
  if (typeof parsed === 'string') {
    out(`${parsed}\n\n${HELP}`);
    return EXIT_CODES.usage;
  }
  if (parsed.help) {
    out(HELP);
    return EXIT_CODES.passed;
  }
  if (parsed.report !== undefined) {
    out(await describeRecords(parsed.report));
    return EXIT_CODES.passed;
  }
  const { firstSeed, seeds } = parsed;
  const runs: RunFeatures[] = [];
  const totals = new Map<Mode, Totals>();
  let exitCode: number = EXIT_CODES.passed;
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const report = await runSeed(seed, parsed, out);
    const modeTotals = totals.get(report.mode) ?? new Totals(report.mode);
    totals.set(report.mode, modeTotals.add(report));
    const features = featuresOfRun(report);
    runs.push(features);
    if (parsed.coverage !== undefined) recordFeatures(parsed.coverage, features);
    if (report.verdict.type === 'passed') continue;
    out(describeFailure(report, parsed.trace));
    if (exitCode === EXIT_CODES.passed) exitCode = EXIT_CODES[report.verdict.type];
    if (parsed.minimize) await minimizeFailure(report, out);
    if (!parsed.keepGoing) return exitCode;
  }
  for (const modeTotals of totals.values()) out(modeTotals.describe());
  if (seeds >= COVERAGE_SEEDS) for (const text of describePairsByMode(runs)) out(text);
  return exitCode === EXIT_CODES.passed && parsed.workloads === undefined
    ? checkCoverage(totals.values(), out)
    : exitCode;
}

async function runSeed(seed: number, parsed: Arguments, out: (line: string) => void): Promise<RunReport> {
  const { mode, workloads, cut, trace, history, seeds } = parsed;
  const parameters = applyReduction(drawParameters(seed, mode, workloads), cut ?? NOTHING);
  const report = await runWith(seed, parameters, trace ? linePrinter(out) : {});
  if (history !== undefined) writeFileSync(history, writeHistory(kvCodec, report.history));
  const earlyEnd = report.beyondTolerance === undefined ? '' : `; it ended early: ${report.beyondTolerance}`;
  if (report.verdict.type === 'passed' && (seeds === 1 || trace)) {
    out(`seed ${seed} passed, trace ${report.traceHash}${earlyEnd}`);
  }
  return report;
}

async function minimizeFailure(failed: RunReport, out: (line: string) => void): Promise<void> {
  const { seed } = failed;
  const { reduction, report, runs } = await minimize(failed, {
    parameters: failed.parameters,
    run: (parameters) => runWith(seed, parameters),
    onProgress: (parameters, done) => out(`  after ${done} runs: ${describeSize(parameters)}`),
    maxRuns: MAX_MINIMIZING_RUNS,
  });
  out(`shortened in ${runs} runs:\n${describeSchedule(report)}`);
  out(`to see how: ${commandOf(failed)} --trace --cut '${JSON.stringify(reduction)}'`);
}

function checkCoverage(totals: Iterable<Totals>, out: (line: string) => void): number {
  let exitCode: number = EXIT_CODES.passed;
  for (const modeTotals of totals) {
    const uncovered = modeTotals.seeds < COVERAGE_SEEDS ? [] : modeTotals.uncovered();
    if (uncovered.length === 0) continue;
    out(`${modeTotals.seeds} seeds of ${modeTotals.mode} mode have never come to: ${uncovered.join('; ')}`);
    exitCode = EXIT_CODES.uncovered;
  }
  return exitCode;
}
