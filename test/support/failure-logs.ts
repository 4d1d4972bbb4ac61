/** A Vitest setup file that prints the last output of a failed test's processes, including those of a shared cluster. */
import { afterAll, beforeEach, type RunnerTestSuite } from 'vitest';
import { clearExitedChildren, recentChildren } from './child.js';

const reported = new WeakSet<RunnerTestSuite>();

/** A failed `beforeAll` fails its suite and no test, and Vitest has no hook for that. */
function printFailedSuites(suite: Readonly<RunnerTestSuite>): void {
  if (suite.result?.errors !== undefined && !reported.has(suite)) {
    reported.add(suite);
    console.error([`A hook of "${suite.name}" failed.`, ...recentChildren().map(({ tail }) => tail)].join('\n'));
  }
  for (const task of suite.tasks) if (task.type === 'suite') printFailedSuites(task);
}

// oxlint-disable-next-line no-empty-pattern -- Vitest requires a pattern here, and no fixture is needed.
afterAll(({}, file) => printFailedSuites(file));

beforeEach(({ onTestFailed, task: { file } }) => {
  printFailedSuites(file);
  clearExitedChildren();
  onTestFailed(({ task }) => {
    const error = task.result?.errors?.[0];
    if (error?.message === undefined) return;
    const tails = recentChildren()
      .filter(({ pid }) => !error.message.includes(`(pid ${pid},`))
      .map((child) => child.tail);
    // The logs are part of the error so that they appear in the summary at the end of a long run.
    if (tails.length > 0) error.message += `\n${tails.join('\n')}`;
  });
});
