/** Runs Vitest, and collects the results of all its runs for one summary. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ToolError, installedTool, runAttached } from './run.mjs';
import { rerunCommands, unexplainedSkips } from './test-report.mjs';

const MAX_LISTED = 20;

/** @param {string} heading @param {string[]} lines */
function listed(heading, lines) {
  const more = lines.length > MAX_LISTED ? [`... and ${lines.length - MAX_LISTED} more`] : [];
  return [heading, ...lines.slice(0, MAX_LISTED), ...more].join('\n  ');
}

/** Vitest reports the tests that a name or a line number leaves out as skipped. @param {string} arg */
const selectsWithinFiles = (arg) => /^(-t|--testNamePattern|--test-name-pattern)|:\d+$/.test(arg);

export class VitestRuns {
  /** @type {import('./test-report.mjs').FileResult[]} */
  results = [];
  #options;

  /**
   * @param {object} options
   * @param {'short' | 'gate' | 'all'} options.run
   * @param {number} options.seed
   * @param {boolean} [options.isOneOfSeveral]
   * @param {{ firstTest: number, untilMs: number }} [options.slice] selects a part of the file (test/support/slice.ts)
   * @param {AbortSignal} [options.signal] stops Vitest
   */
  constructor(options) {
    this.#options = options;
  }

  /** Runs tests of this build. @param {string[]} args */
  runTests(args) {
    return this.#run('test/vitest.config.ts', 'npm test -- --only tests', args);
  }

  /** Runs tests of this build against earlier releases. @param {string[]} args */
  runReleaseTests(args) {
    return this.#run('test/release/vitest.config.ts', 'npm run test:release --', args);
  }

  /** @param {string} config @param {string} command repeats a file that is named after it @param {string[]} args */
  async #run(config, command, args) {
    const directory = mkdtempSync(join(tmpdir(), 'dcache-results-'));
    const resultsFile = join(directory, 'results.json');
    const { run, seed, isOneOfSeveral = false, slice, signal } = this.#options;
    const env = { ...process.env, TEST_COMPILED: '1', TEST_RESULTS: resultsFile, TEST_RUN: run, TEST_SEED: `${seed}` };
    if (isOneOfSeveral) env.VITEST_MAX_WORKERS = '1';
    env.TEST_SLICE = slice && `${slice.firstTest}:${slice.untilMs}`;
    // Long runs need a line for each file, and the others print only failures.
    const reporter = run === 'short' || isOneOfSeveral ? 'minimal' : 'default';
    const reporters = [`--reporter=${reporter}`, '--reporter=./bin/tooling/results-reporter.mjs'];
    const exitCode = await runAttached(
      installedTool('vitest/vitest.mjs', 'run', '--config', config, '--root', '.', ...reporters, ...args),
      { env, signal },
    );
    const results = existsSync(resultsFile) ? JSON.parse(readFileSync(resultsFile, 'utf8')) : [];
    rmSync(directory, { recursive: true });
    this.results.push(...results);

    if (exitCode !== 0) {
      const seeded = seed === 0 ? command : `${command} --seed ${seed}`;
      const commands = rerunCommands(results, seeded);
      if (commands.length === 0) {
        const again = isOneOfSeveral ? ` This command repeats it:\n  ${seeded} ${args.join(' ')}` : '';
        throw new ToolError(`Vitest failed outside any test; see above.${again}`, exitCode);
      }
      throw new ToolError(listed('These tests failed. Each command repeats one:', commands), exitCode);
    }
    const unexplained = args.some(selectsWithinFiles) ? [] : unexplainedSkips(results);
    if (unexplained.length > 0) {
      throw new ToolError(listed('These skipped tests need a reason (test/support/requirements.ts):', unexplained));
    }
  }
}
