/** Runs tests, and prints how to rerun the failed ones on their own. */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { ROOT } from './files.mjs';
import { ToolError, installedTool, runAttached } from './run.mjs';

const RESULTS = join(ROOT, 'node_modules/.cache/tests.json');
const MOST_NAMED = 20;

const quoted = (text) => `'${text.replaceAll("'", `'\\''`)}'`;
/** vitest takes a pattern: what means something in one stands for itself. */
const pattern = (title) => title.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/** A command for each test that failed, or for the file where none of it came to run. */
function failedAlone(command) {
  const { testResults } = JSON.parse(readFileSync(RESULTS, 'utf8'));
  const failed = testResults.filter(({ status }) => status === 'failed');
  return failed.flatMap(({ name, assertionResults }) => {
    const file = `${command} ${relative(ROOT, name)}`;
    const titles = assertionResults.filter(({ status }) => status === 'failed').map(({ fullName }) => fullName);
    return titles.length === 0 ? [file] : titles.map((title) => `${file} -t ${quoted(pattern(title))}`);
  });
}

/**
 * @param config of vitest, from the top of the project @param all every seed and scene (test/support/effort.ts)
 * @param command runs the tests of a file that is named behind it
 */
export async function runVitest({ config, all, command, args }) {
  mkdirSync(dirname(RESULTS), { recursive: true });
  rmSync(RESULTS, { force: true });
  process.env.TEST_COMPILED = '1';
  if (all) process.env.TEST_ALL = '1';
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${RESULTS}`];
  const exitCode = await runAttached(
    installedTool('vitest/vitest.mjs', 'run', '--config', config, '--root', '.', ...reporters, ...args),
  );
  if (exitCode === 0) return;
  let alone = [];
  try {
    alone = failedAlone(command);
  } catch {
    // It ended before it could tell, and has said why.
  }
  const more = alone.length > MOST_NAMED ? [`... and ${alone.length - MOST_NAMED} more`] : [];
  throw new ToolError(['Failed, each to be run alone:', ...alone.slice(0, MOST_NAMED), ...more].join('\n  '), exitCode);
}

/** The tests of this build. */
export const runTests = (all, args) =>
  runVitest({ config: 'test/vitest.config.ts', all, command: 'npm test -- --only tests', args });
