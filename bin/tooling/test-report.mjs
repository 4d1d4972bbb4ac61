/** Turns the results of a test run into its last lines: what was skipped and why, and how to repeat what failed. */

/**
 * @typedef {{ name: string, state: string, skipReason?: string, error?: string }} TestResult
 * @typedef {{ file: string, failed: boolean, seconds: number, tests: TestResult[], nextTest?: number }} FileResult
 *   `nextTest` is the index of the first test after a slice.
 */

/** @param {readonly FileResult[]} results @param {string} state */
const testsIn = (results, state) =>
  results.flatMap(({ file, tests }) => tests.filter((test) => test.state === state).map((test) => ({ file, ...test })));

const shellQuoted = (/** @type {string} */ text) => `'${text.replaceAll("'", `'\\''`)}'`;
const escapedPattern = (/** @type {string} */ text) => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');

/**
 * Returns a command for each failed test, or for its file if that failed outside a test.
 * @param {readonly FileResult[]} results @param {string} command runs the file that is named after it
 */
export function rerunCommands(results, command) {
  return results
    .filter(({ failed }) => failed)
    .flatMap((result) => {
      const filters = testsIn([result], 'failed').map(({ name }) => ` -t ${shellQuoted(escapedPattern(name))}`);
      return (filters.length > 0 ? filters : ['']).map((filter) => `${command} ${result.file}${filter}`);
    });
}

/** @param {readonly FileResult[]} results */
export const unexplainedSkips = (results) =>
  testsIn(results, 'skipped')
    .filter(({ skipReason }) => skipReason === undefined)
    .map(({ file, name }) => `${file}: ${name}`);

/** A missing program can skip dozens of tests, which would fill the screen. */
const MAX_NAMED_SKIPS = 3;

/** Names the tests of each file, or counts them. @param {readonly { file: string, name: string }[]} tests */
const linesOf = (tests) =>
  [...new Set(tests.map(({ file }) => file))].flatMap((file) => {
    const names = tests.filter((test) => test.file === file).map(({ name }) => name);
    return (names.length > MAX_NAMED_SKIPS ? [`${names.length} tests`] : names).map((name) => `  ${file}: ${name}`);
  });

/** Lists the skipped tests by reason, and then the totals. @param {readonly FileResult[]} results */
export function summarize(results) {
  const skipped = testsIn(results, 'skipped').filter(({ skipReason }) => skipReason !== undefined);
  const lines = [...new Set(skipped.map(({ skipReason }) => skipReason))]
    .sort()
    .flatMap((reason) => [
      `Skipped (${reason}):`,
      ...linesOf(skipped.filter(({ skipReason }) => skipReason === reason)),
    ]);
  const [passed, failed] = ['passed', 'failed'].map((state) => testsIn(results, state).length);
  const notRun = results.flatMap(({ tests }) => tests).length - passed - failed - skipped.length;
  const others = notRun > 0 ? `, ${notRun} not run` : '';
  return [...lines, `Tests: ${passed} passed, ${failed} failed, ${skipped.length} skipped${others}.`].join('\n');
}

/**
 * Lists each file with its duration, and its tests below it, in a fixed order so that two runs can be compared.
 * @param {readonly FileResult[]} results
 */
export const listTests = (results) =>
  results
    .toSorted((a, b) => (a.file < b.file ? -1 : 1))
    .flatMap(({ file, seconds, tests }) => [
      `${file}\t${seconds.toFixed(1)}\n`,
      ...tests.map(({ name, state }) => `  ${state} ${JSON.stringify(name)}\n`),
    ])
    .join('');
