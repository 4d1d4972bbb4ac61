/**
 * A Vitest setup file that runs a slice of a test file, so that a soak run can divide a long file into jobs.
 * `TEST_SLICE=FIRST:UNTIL` begins with the test at index FIRST, and ends at the first possible cut after the Unix time
 * UNTIL, in milliseconds. A suite with a `beforeAll` hook is never cut, because its tests may build on each other.
 */
import { beforeAll, beforeEach, type RunnerTask, type RunnerTestCase, TestRunner } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    /** The indexes of the file's first test that ran, and of the first one after the slice. */
    slice?: { first: number; end: number };
  }
}

const testsOf = (task: RunnerTask): RunnerTestCase[] => (task.type === 'test' ? [task] : task.tasks.flatMap(testsOf));

/** Returns the groups of tests between which a cut is possible. The hook of this file does not count. */
function unitsOf(task: RunnerTask, ownHooks = 0): RunnerTestCase[][] {
  if (task.type === 'test' || TestRunner.getSuiteHooks(task).beforeAll.length > ownHooks) return [testsOf(task)];
  return task.tasks.flatMap((child) => unitsOf(child));
}

/** Also skips the suites that have no test left, so that their hooks do not run. */
function skip(task: RunnerTask, tests: ReadonlySet<RunnerTask>): void {
  if (testsOf(task).every((test) => tests.has(test))) task.mode = 'skip';
  if (task.type === 'suite') for (const child of task.tasks) skip(child, tests);
}

function runSlice(firstIndex: number, untilMs: number): void {
  // A test may replace the global clock.
  const { now } = Date;
  let remaining: RunnerTestCase[][] = [];

  // oxlint-disable-next-line no-empty-pattern -- Vitest requires a pattern here, and no fixture is needed.
  beforeAll(({}, { file }) => {
    const [tests, units] = [testsOf(file), unitsOf(file, 1)];
    // The index may be from an earlier version of the file, and then lie within a unit or beyond the last test.
    const at = units.findIndex((unit) => unit.some((test) => test === tests[firstIndex]));
    const earlier = units.slice(0, Math.max(0, at)).flat();
    remaining = units.slice(Math.max(0, at));
    skip(file, new Set(earlier));
    file.meta.slice = { first: earlier.length, end: tests.length };
  });

  beforeEach(({ task, onTestFinished }) => {
    onTestFinished(() => {
      const at = remaining.findIndex((unit) => unit.findLast(({ mode }) => mode === 'run') === task);
      const { slice } = task.file.meta;
      if (at < 0 || now() < untilMs || slice === undefined) return;
      const later = remaining.splice(at + 1).flat();
      skip(task.file, new Set(later));
      slice.end -= later.length;
    });
  });
}

const [firstIndex, untilMs] = process.env.TEST_SLICE?.split(':').map(Number) ?? [];
if (firstIndex !== undefined && untilMs !== undefined) runSlice(firstIndex, untilMs);
