/** A Vitest setup file that prints the last output of a failed test's processes, including those of a shared cluster. */
import { beforeEach } from 'vitest';
import { clearExitedChildren, recentChildren } from './child.js';

beforeEach(({ onTestFailed }) => {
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
