/**
 * Performs `npm test -- --soak MINUTES`. `soak` makes a checkout, in which a second process calls `runJobs`, so that the
 * plan also comes from the tested commit. The record is saved after each job, so an interrupted run can be continued.
 */
import { randomInt } from 'node:crypto';
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join, resolve } from 'node:path';
import { ROOT, filesUnder, replaceFile } from './files.mjs';
import { ToolError, runAttached, say } from './run.mjs';
import { withCheckout } from './soak-checkout.mjs';
import { digestsOfInputs } from './soak-inputs.mjs';
import {
  LANES,
  MODES,
  describeDue,
  describeTime,
  dueFiles,
  newRound,
  planExclusiveJob,
  planJobs,
  planLaneJob,
  recordJob,
} from './soak-plan.mjs';
import { MAX_SEED } from './test-options.mjs';
import { allFiles, isReleaseTest } from './test-plan.mjs';
import { summarize } from './test-report.mjs';
import { VitestRuns } from './vitest.mjs';

/**
 * @typedef {import('./soak-plan.mjs').Job} Job
 * @typedef {{ home: string, commit: string, startedAtMs: number, minutes: number, hasSeeds: boolean }} SoakRun
 *   `home` is the developer's tree.
 */

const RECORD_FILE = '.test-runs/soak.json';
const FAILURES_FILE = '.test-runs/soak-failures.log';
/** A job of the round that is still running this long after the end of the run is stopped. */
const GRACE_MS = 30_000;
/** Vitest's timeout cannot end a seed that never yields, so a job of seeds is stopped after so long, and fails. */
const HANGING_MS = 600_000;

/** Only contents count, so that a new commit message or a change to the manual makes nothing due. */
export function readCode() {
  const isSource = (path) => !path.includes('__pycache__');
  const files = ['bin', 'deploy', 'proto', 'src', 'test'].flatMap((folder) => filesUnder(folder, isSource));
  const paths = ['package.json', 'package-lock.json', 'tsconfig.json', ...files].sort();
  // Latin-1 keeps every byte of a binary fixture.
  return new Map(paths.map((path) => [path, readFileSync(join(ROOT, path), 'latin1')]));
}

/** @param {string} path @returns {import('./soak-plan.mjs').SoakRecord} */
function readRecord(path) {
  try {
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  } catch (error) {
    throw new ToolError(`${RECORD_FILE} cannot be read (${error.message}). Delete it to make every file due.`);
  }
}

/** Keeps signals from ending this process. The reason of the result is the error to end with. */
function catchSignals() {
  const controller = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    const error = new ToolError('Interrupted. The same command continues.', 128 + constants.signals[name]);
    process.on(name, () => controller.abort(error));
  }
  return controller.signal;
}

/** @param {number} minutes @param {string} revision @param {boolean} hasSeeds @returns {Promise<number>} The exit code. */
export function soak(minutes, revision, hasSeeds) {
  const [startedAtMs, interruption] = [Date.now(), catchSignals()];
  const env = { ...process.env };
  if (env.DCACHE_RELEASES) env.DCACHE_RELEASES = resolve(ROOT, env.DCACHE_RELEASES);
  return withCheckout(ROOT, revision, (checkout, commit) => {
    interruption.throwIfAborted();
    const program = join(checkout, 'bin/soak.mjs');
    if (!existsSync(program)) throw new ToolError(`Commit ${commit} has no bin/soak.mjs. Choose a later one.`, 2);
    const run = { home: ROOT, commit, startedAtMs, minutes, hasSeeds };
    return runAttached([process.execPath, program, JSON.stringify(run)], { env });
  });
}

/** @param {SoakRun} run @returns {Promise<number>} The exit code. */
export async function runJobs(run) {
  const runner = new JobRunner(run);
  for (let job; (job = runner.next(planExclusiveJob));) await runner.perform(job);
  const runLane = async (_, lane) => {
    for (let job; (job = runner.next((jobs, budget) => planLaneJob(lane, jobs, budget)));) await runner.perform(job);
  };
  await Promise.all(Array.from({ length: LANES }, runLane));
  return runner.finish();
}

/** @param {Job} job */
function nameOf({ files, mode, slice }) {
  if (mode !== undefined) return `random ${mode} runs`;
  if (files.length > 1) return `${files.length} short files`;
  return slice?.firstTest > 0 ? `${files[0]} from test ${slice.firstTest + 1}` : files[0];
}

/** Runs the jobs that the plan chooses, and records their outcomes. */
class JobRunner {
  #run;
  #record;
  #files = allFiles();
  #digests = digestsOfInputs(readCode(), process.version);
  #interruption = catchSignals();
  #deadline;
  /** @type {Map<Job, number>} The start time of each running job. */
  #running = new Map();
  /** The files that have failed or were stopped. Only the next run repeats them. */
  #givenUp = new Set();
  #totals = Object.fromEntries([...MODES, 'round'].map((kind) => [kind, { seconds: 0, passed: 0, failed: 0 }]));
  #results = [];
  #failures = [];

  /** @param {SoakRun} run */
  constructor(run) {
    this.#run = run;
    this.#record = readRecord(join(run.home, RECORD_FILE));
    if (this.#dueFiles().length === 0) this.#record = newRound(this.#record);
    const timeoutMs = Math.ceil(1000 * Math.max(0, this.#secondsLeft())) + GRACE_MS;
    this.#deadline = AbortSignal.timeout(Math.min(timeoutMs, 2 ** 31 - 1));
  }

  #dueFiles = () => dueFiles(this.#files, this.#record, this.#digests);
  #secondsLeft = () => 60 * this.#run.minutes - secondsSince(this.#run.startedAtMs);

  /** @param {typeof planExclusiveJob} plan */
  next(plan) {
    if (this.#interruption.aborted) return undefined;
    const spent = Object.fromEntries(MODES.map((mode) => [mode, this.#totals[mode].seconds]));
    for (const [{ mode }, startedAtMs] of this.#running) if (mode) spent[mode] += secondsSince(startedAtMs);
    const taken = new Set([...this.#givenUp, ...[...this.#running.keys()].flatMap(({ files }) => files)]);
    const free = this.#dueFiles().filter((file) => !taken.has(file));
    const { minutes, hasSeeds } = this.#run;
    const budget = { totalSeconds: 60 * minutes, secondsLeft: this.#secondsLeft(), spent, hasSeeds };
    const job = plan(planJobs(free, this.#record), budget);
    // The first job of a mode begins with the seed that failed in an earlier run.
    const isFirstOfMode = job?.mode !== undefined && this.#totals[job.mode].seconds === 0 && !taken.has(job.files[0]);
    return isFirstOfMode ? { ...job, seed: this.#record[job.files[0]]?.failedSeed } : job;
  }

  /** @param {Job} job */
  async perform(job) {
    const { files, mode, seed = randomInt(1, MAX_SEED) } = job;
    const startedAtMs = Date.now();
    const slice = job.slice && { firstTest: job.slice.firstTest, untilMs: startedAtMs + 1000 * job.slice.seconds };
    const signal = mode === undefined ? this.#deadline : AbortSignal.timeout(HANGING_MS);
    const vitest = new VitestRuns({ run: 'all', seed, isOneOfSeveral: true, slice, signal });
    say(`Running ${nameOf(job)} ${mode === undefined ? `with seed ${seed}` : `from seed ${seed + 1}`}.`);
    this.#running.set(job, startedAtMs);
    let failure;
    try {
      await (isReleaseTest(files[0]) ? vitest.runReleaseTests(files) : vitest.runTests(files));
    } catch (error) {
      if (!(error instanceof ToolError)) throw error;
      failure = error.message;
    }
    this.#running.delete(job);
    if (this.#interruption.aborted) return;

    const { results } = vitest;
    const seconds = secondsSince(startedAtMs);
    const wasStopped = mode === undefined && signal.aborted && results.length < files.length;
    const mark = wasStopped ? 'Stopped at the end of the run:' : failure === undefined ? '✓' : '✗';
    say(`  ${mark} ${nameOf(job)}, ${Math.round(seconds)} s`);
    if (wasStopped) failure = undefined;
    else this.#totals[mode ?? 'round'].seconds += seconds * (job.isExclusive ? LANES : 1);
    if (mode === undefined) this.#onFilesEnded(job, results, failure, { seed, seconds, wasStopped });
    else this.#onSeedsEnded(job, results, failure, seed);
    replaceFile(join(this.#run.home, RECORD_FILE), JSON.stringify(this.#record, null, 2));
  }

  #onFilesEnded(job, results, failure, outcome) {
    // A failure outside any test counts for every file of the job.
    const blamed = results.filter((result) => result.failed).map(({ file }) => file);
    const isAttributed = blamed.length > 0 && results.length === job.files.length;
    const failed = failure === undefined ? [] : isAttributed ? blamed : job.files;
    const nextTest = results[0]?.nextTest;
    this.#record = recordJob(this.#record, job, { ...outcome, endedAtMs: Date.now(), failed, nextTest }, this.#digests);
    for (const file of outcome.wasStopped ? job.files : failed) this.#givenUp.add(file);
    if (outcome.wasStopped) return;
    this.#results.push(...results);
    this.#totals.round[failure === undefined ? 'passed' : 'failed']++;
    const tests = results.flatMap((result) => result.tests);
    if (failure !== undefined) this.#keepFailure(failure, tests);
  }

  /** The tests of the job are its seeds, of which the first is `offset + 1`. */
  #onSeedsEnded({ files: [file], mode, seed: repeated }, results, failure, offset) {
    const tests = results.flatMap((result) => result.tests);
    const failed = tests.filter(({ state }) => state === 'failed');
    const seeds = failed.map(({ name }) => Number(/^seed (\d+)/.exec(name)?.[1] ?? offset + 1));
    this.#totals[mode].passed += tests.filter(({ state }) => state === 'passed').length;
    this.#totals[mode].failed += failed.length;
    for (const [i, seed] of seeds.entries()) {
      const command = `npm run simulate -- --mode ${mode} --seed ${seed}`;
      this.#keepFailure(`Seed ${seed} of ${mode} mode failed. This command repeats it:\n  ${command}`, [failed[i]]);
    }
    if (failure !== undefined && seeds.length === 0) this.#keepFailure(failure, []);
    const failedSeed = failure === undefined ? undefined : (seeds[0] ?? offset + 1) - 1;
    const kept = this.#record[file]?.failedSeed;
    if (kept === undefined || kept === repeated) this.#record = { ...this.#record, [file]: { failedSeed } };
  }

  /** @param {string} text @param {readonly import('./test-report.mjs').TestResult[]} tests */
  #keepFailure(text, tests) {
    const { home, commit } = this.#run;
    const errors = tests.flatMap(({ error }) => error ?? []);
    this.#failures.push(text);
    say(text);
    appendFileSync(
      join(home, FAILURES_FILE),
      [`${new Date().toISOString()}, commit ${commit}`, text, ...errors, '\n'].join('\n'),
    );
  }

  /** Prints the summary. @returns {number} The exit code. */
  finish() {
    const { commit, minutes, startedAtMs } = this.#run;
    const due = planJobs(this.#dueFiles(), this.#record);
    say(`\n${summarize(this.#results)}`);
    say(describeTime(commit, secondsSince(startedAtMs), this.#totals));
    say(describeDue(due));
    if (due.length > 0) say(`To continue this round: npm test -- --soak ${minutes} --commit ${commit}`);
    if (this.#failures.length > 0) say([`\nFailures, also kept in ${FAILURES_FILE}:`, ...this.#failures].join('\n'));
    this.#interruption.throwIfAborted();
    if (this.#failures.length > 0) return 1;
    if (Object.values(this.#totals).some(({ passed }) => passed > 0)) return 0;
    throw new ToolError(`No job fits into ${minutes} min. Give --soak more time.`, 2);
  }
}

const secondsSince = (/** @type {number} */ timeMs) => (Date.now() - timeMs) / 1000;
