/** Finds the files that a developer has changed: in local commits, in uncommitted edits, and as new files. */
import { runCaptured } from './run.mjs';

const BASE = 'origin/main';

const git = async (...args) => {
  const { exitCode, output } = await runCaptured(['git', ...args]);
  return exitCode === 0 ? output.split('\0').filter((line) => line !== '') : undefined;
};

/**
 * @returns {Promise<string[] | undefined>} Paths from the project root, or undefined if there is no origin/main to
 * compare with.
 */
export async function changedFiles() {
  const [base] = (await git('merge-base', BASE, 'HEAD')) ?? [];
  if (base === undefined) return undefined;
  const changed = await git('diff', '--name-only', '--diff-filter=d', '-z', base.trim());
  const added = await git('ls-files', '--others', '--exclude-standard', '-z');
  return [...(changed ?? []), ...(added ?? [])];
}
