/** Runs Vitest, and collects the results of all its runs for one summary. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listReleases, prepareRelease } from './releases.mjs';
import { ToolError, installedTool, runAttached, runCaptured } from './run.mjs';
import { allFiles, isReleaseTest } from './test-plan.mjs';
import { rerunCommands, unexplainedSkips } from './test-report.mjs';

const MAX_LISTED = 20;

/** The short run prints only failures. The others take long enough to need a line for each file. */
const reporters = () => [
  `--reporter=${process.env.TEST_ALL === '1' ? 'default' : 'minimal'}`,
  '--reporter=./bin/tooling/results-reporter.mjs',
];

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

  /** Runs tests of this build. @param {string[]} args */
  runTests(args) {
    return this.#run('test/vitest.config.ts', 'npm test -- --only tests', args);
  }

  /** Runs tests of this build against earlier releases. @param {string[]} args */
  async runReleaseTests(args) {
    const { output } = await runCaptured(['git', 'rev-parse', '--is-shallow-repository']);
    if (output.trim() === 'true' && process.env.DCACHE_RELEASES === undefined) {
      const skipReason = 'needs the history (git fetch --unshallow) or DCACHE_RELEASES';
      const tests = [{ name: 'all tests', state: 'skipped', skipReason }];
      for (const file of allFiles().filter(isReleaseTest))
        this.results.push({ file, failed: false, seconds: 0, tests });
      return;
    }
    await Promise.all(listReleases().map(prepareRelease));
    await this.#run('test/release/vitest.config.ts', 'npm run test:release --', args);
  }

  /** @param {string} config @param {string} command repeats a file that is named after it @param {string[]} args */
  async #run(config, command, args) {
    const directory = mkdtempSync(join(tmpdir(), 'dcache-results-'));
    const resultsFile = join(directory, 'results.json');
    Object.assign(process.env, { TEST_COMPILED: '1', TEST_RESULTS: resultsFile });
    const exitCode = await runAttached(
      installedTool('vitest/vitest.mjs', 'run', '--config', config, '--root', '.', ...reporters(), ...args),
    );
    const results = existsSync(resultsFile) ? JSON.parse(readFileSync(resultsFile, 'utf8')) : [];
    rmSync(directory, { recursive: true });
    this.results.push(...results);

    if (exitCode !== 0) {
      const commands = rerunCommands(results, command);
      if (commands.length === 0) throw new ToolError('Vitest failed outside any test; see above.', exitCode);
      throw new ToolError(listed('These tests failed. Each command repeats one:', commands), exitCode);
    }
    const unexplained = args.some(selectsWithinFiles) ? [] : unexplainedSkips(results);
    if (unexplained.length > 0) {
      throw new ToolError(listed('These skipped tests need a reason (test/support/requirements.ts):', unexplained));
    }
  }
}
