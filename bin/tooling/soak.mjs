/** Performs `npm test -- --soak MINUTES`. The record is saved after each job, so an interrupted run can be continued. */
import { randomInt } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { ROOT, filesUnder, replaceFile } from './files.mjs';
import { ToolError, say } from './run.mjs';
import { digestsOfInputs } from './soak-inputs.mjs';
import { describeDue, dueFiles, newRound, planJobs, runJobs } from './soak-plan.mjs';
import { MAX_SEED } from './test-options.mjs';
import { allFiles, isReleaseTest } from './test-plan.mjs';
import { summarize } from './test-report.mjs';
import { VitestRuns } from './vitest.mjs';

const RECORD_FILE = '.test-runs/soak.json';

/** Only contents count, so that a new commit message or a change to the manual makes nothing due. */
export function readCode() {
  const isSource = (path) => !path.includes('__pycache__');
  const files = ['bin', 'deploy', 'proto', 'src', 'test'].flatMap((folder) => filesUnder(folder, isSource));
  const paths = ['package.json', 'package-lock.json', 'tsconfig.json', ...files].sort();
  // Latin-1 keeps every byte of a binary fixture.
  return new Map(paths.map((path) => [path, readFileSync(join(ROOT, path), 'latin1')]));
}

/** @returns {import('./soak-plan.mjs').SoakRecord} */
function readRecord() {
  const path = join(ROOT, RECORD_FILE);
  try {
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  } catch (error) {
    throw new ToolError(`${RECORD_FILE} cannot be read (${error.message}). Delete it to make every file due.`);
  }
}

/** @param {number} minutes @returns {Promise<number>} The exit code. */
export async function soak(minutes) {
  const [files, digests] = [allFiles(), digestsOfInputs(readCode(), process.version)];
  let record = readRecord();
  if (dueFiles(files, record, digests).length === 0) record = newRound(record);
  const dueJobs = () => planJobs(dueFiles(files, record, digests), record);

  let signal;
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => (signal = name));
  const endsAtMs = performance.now() + minutes * 60_000;
  const secondsLeft = () => (signal === undefined ? (endsAtMs - performance.now()) / 1000 : 0);
  const [results, failures] = [[], []];

  await runJobs(dueJobs(), secondsLeft, async ({ files: chosen, seed = randomInt(1, MAX_SEED) }) => {
    const name = chosen.length === 1 ? chosen[0] : `${chosen.length} short files`;
    say(`Running ${name} with seed ${seed}.`);
    const vitest = new VitestRuns({ run: 'all', seed, isOneOfSeveral: true });
    let failed = [];
    try {
      await (isReleaseTest(chosen[0]) ? vitest.runReleaseTests(chosen) : vitest.runTests(chosen));
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      if (signal === undefined) failures.push(error.message);
      failed = chosen;
    }
    if (signal !== undefined) return;
    say(`  ${failed.length === 0 ? '✓' : '✗'} ${name}`);
    results.push(...vitest.results);
    // A failure outside any test counts for every file of the job.
    const blamed = vitest.results.filter((result) => result.failed).map(({ file }) => file);
    if (blamed.length > 0 && vitest.results.length === chosen.length) failed = blamed;
    for (const file of chosen) {
      record[file] = failed.includes(file) ? { failedSeed: seed } : { passedAtMs: Date.now(), code: digests[file] };
    }
    replaceFile(RECORD_FILE, JSON.stringify(record, null, 2));
  });

  say(['', summarize(results), describeDue(dueJobs()), ...failures].join('\n'));
  if (signal !== undefined)
    throw new ToolError('Interrupted. The same command continues.', 128 + constants.signals[signal]);
  if (failures.length > 0) return 1;
  if (results.length === 0) throw new ToolError(`No due file fits into ${minutes} min. Give --soak more time.`, 2);
  return 0;
}
