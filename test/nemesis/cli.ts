/**
 * Implements `npm run nemesis`, which performs a run or rechecks a saved history. arguments.ts defines the flags and
 * exit codes.
 */
import { join } from 'node:path';
import { runChecker } from '../checker/cli.js';
import { EXIT_CODES, HELP, parseArguments, type RunArguments } from './arguments.js';
import { soak } from './programs/soak.js';
import { describeFailure, describeReport } from './report.js';
import { runNemesis } from './run.js';

/** The verdict of `runChecker` that has its own exit code. */
const CHECKER_UNDECIDED = 3;

/** Runs the command and returns its exit code. It throws only for a bug in this program. */
export async function nemesis(args: readonly string[], out: (line: string) => void): Promise<number> {
  const parsed = parseArguments(args);
  if (typeof parsed === 'string') {
    out(`${parsed}\n\n${HELP}`);
    return EXIT_CODES.usage;
  }
  switch (parsed.type) {
    case 'help':
      out(HELP);
      return EXIT_CODES.passed;
    case 'judge': {
      const exitCode = runChecker([parsed.file], { out, error: out });
      return exitCode === CHECKER_UNDECIDED ? EXIT_CODES.undecided : exitCode;
    }
    case 'soak':
      return soak(parsed.soak, out);
    case 'run':
      return run(parsed.run, out);
  }
}

async function run(args: RunArguments, out: (line: string) => void): Promise<number> {
  const { shape, protocol, seed } = args;
  const suffix = args.isCombined === true ? '-combined' : protocol === 'grpc' ? '' : `-${protocol}`;
  const folder = args.output ?? join('dist', 'nemesis', `${shape.mode}-${shape.nodes}-${seed}${suffix}`);
  const report = await runNemesis(args, folder, out);
  out(describeReport(report));
  if (report.verdict.type !== 'passed') out(describeFailure(report, folder));
  return EXIT_CODES[report.verdict.type];
}
