/**
 * Decides what a soak run does next. Pure.
 *
 * A run has two lanes, and divides their time between the simulator's random seeds and the round, which consists of all
 * other test files. A file is due until it has passed a soak run with its current inputs. The seeds get their reserved
 * time first, so that a slow file cannot take it, and later all the time that no due file can use.
 */
import { RANDOM_RUNS } from '../../test/suites.mjs';
import { isExclusive, isLong, secondsOf } from './test-plan.mjs';

/**
 * @typedef {keyof typeof RANDOM_RUNS} Mode
 *
 * @typedef {object} FileRecord
 * @property {number} [passedAtMs]
 * @property {string} [code] The digest of the inputs (soak-inputs.mjs) with which the file last passed.
 * @property {number} [failedSeed] The file keeps this seed until it passes, so that a fresh one cannot hide a fault.
 * @property {number} [jobSeconds] The measured duration of the file's longest job.
 * @property {Progress} [progress] It is present while only the first tests of the file have passed.
 *
 * @typedef {object} Progress It outlasts a change of the inputs, so that the last tests of a file also get their turn.
 * @property {number} nextTest
 * @property {number} seed
 * @property {number} seconds The time that the earlier slices took.
 * @property {string} [code] The digest of the inputs, if all earlier slices had the same.
 *
 * @typedef {Record<string, FileRecord>} SoakRecord
 *
 * @typedef {object} Job
 * @property {string[]} files
 * @property {number} seconds The expected duration of the job.
 * @property {number} dueSeconds The same, plus that of the later jobs of its file.
 * @property {boolean} isExclusive
 * @property {number} [seed] If it is undefined, the job draws a new one.
 * @property {{ firstTest: number, seconds: number }} [slice] The job starts no test after so many seconds.
 * @property {Mode} [mode] It is present if the job runs random seeds.
 *
 * @typedef {object} Budget
 * @property {number} totalSeconds The length of the run.
 * @property {number} secondsLeft
 * @property {Record<Mode, number>} spent The lane time of each mode's seeds, including that of running jobs.
 * @property {boolean} [hasSeeds] If it is false, the round gets all the time, and the run ends with it.
 */

export const LANES = 2;
export const MODES = /** @type {Mode[]} */ (Object.keys(RANDOM_RUNS));

const JOB_SECONDS = 60;
/** A file that takes longer is divided into slices. */
const MAX_WHOLE_SECONDS = 1.5 * JOB_SECONDS;
/** A slice ends only between tests, so it is expected to take this long until it has been measured. */
const UNMEASURED_SLICE_SECONDS = 2 * JOB_SECONDS;
/** Short files share a Vitest process for about this long, because starting one takes longer than most of them. */
const BATCH_SECONDS = 40;
/** Vitest's start and one seed take about this long. */
const MIN_SEEDS_SECONDS = 10;

/** The shares of both lanes' time that are reserved for seeds. Ecc mode needs half, and has a margin for late jobs. */
const RESERVED_SHARE = { ecc: 0.53, raft: 0.04 };
/** Only the first hour has a reservation, so that a long run completes its round. */
const MAX_RESERVING_SECONDS = 3600;

/** @param {Mode} mode */
const fileOf = (mode) => `test/${RANDOM_RUNS[mode]}.test.ts`;
const RANDOM_FILES = MODES.map(fileOf);

/** @param {readonly string[]} files @param {SoakRecord} record @param {Record<string, string>} digests */
export const dueFiles = (files, record, digests) =>
  files.filter((file) => record[file]?.code !== digests[file] && !RANDOM_FILES.includes(file));

/** Makes every file due again, and keeps their order. @param {SoakRecord} record @returns {SoakRecord} */
export const newRound = (record) =>
  Object.fromEntries(Object.entries(record).map(([file, entry]) => [file, { ...entry, code: undefined }]));

/** Returns the next job of one file. @param {string} file @param {FileRecord} entry @returns {Job} */
function jobOf(file, { failedSeed, jobSeconds, progress } = {}) {
  const whole = secondsOf(file);
  const job = { files: [file], isExclusive: isExclusive(file), seed: failedSeed ?? progress?.seed };
  if (whole <= MAX_WHOLE_SECONDS) return { ...job, seconds: jobSeconds ?? whole, dueSeconds: whole };
  const seconds = jobSeconds ?? Math.min(whole, UNMEASURED_SLICE_SECONDS);
  const dueSeconds = Math.max(seconds, whole - (progress?.seconds ?? 0));
  return { ...job, seconds, dueSeconds, slice: { firstTest: progress?.nextTest ?? 0, seconds: JOB_SECONDS } };
}

/**
 * Returns the next job of each file: failures first, and then those that passed least recently. Among equals, the
 * exclusive files come first, and then the long ones.
 * @param {readonly string[]} files @param {SoakRecord} record @returns {Job[]}
 */
export function planJobs(files, record) {
  const hasFailed = (file) => Number(record[file]?.failedSeed !== undefined);
  const passedAtMs = (file) => record[file]?.passedAtMs ?? 0;
  const weights = new Map(files.map((file) => [file, Number(isExclusive(file)) + Number(isLong(file))]));
  const ordered = files.toSorted(
    (a, b) => hasFailed(b) - hasFailed(a) || passedAtMs(a) - passedAtMs(b) || weights.get(b) - weights.get(a),
  );
  /** @type {Job[]} */
  const jobs = [];
  let batch;
  for (const file of ordered) {
    const job = jobOf(file, record[file]);
    const isBatched = !isLong(file) && job.seed === undefined && job.slice === undefined;
    if (isBatched && batch !== undefined && batch.seconds + job.seconds <= BATCH_SECONDS) {
      batch.files.push(file);
      batch.seconds += job.seconds;
      batch.dueSeconds += job.dueSeconds;
      continue;
    }
    jobs.push(job);
    if (isBatched) batch = job;
  }
  return jobs;
}

/** @param {Mode} mode @param {Budget} budget */
const owedSeconds = (mode, { totalSeconds, spent, hasSeeds = true }) =>
  hasSeeds
    ? Math.max(0, RESERVED_SHARE[mode] * LANES * Math.min(totalSeconds, MAX_RESERVING_SECONDS) - spent[mode])
    : 0;

/**
 * Returns the next job that runs alone, before the lanes start. It must fit into the time that is neither reserved for
 * seeds nor needed by the files before it.
 * @param {readonly Job[]} jobs @param {Budget} budget @returns {Job | undefined}
 */
export function planExclusiveJob(jobs, budget) {
  let freeSeconds = MODES.reduce((rest, mode) => rest - owedSeconds(mode, budget), LANES * budget.secondsLeft);
  for (const job of jobs) {
    if (job.isExclusive && LANES * job.seconds <= freeSeconds) return job;
    if (!job.isExclusive && job.seconds <= budget.secondsLeft) freeSeconds -= job.dueSeconds;
  }
  return undefined;
}

/**
 * Returns the next job of a lane, or undefined if the time is up. Lane 0 runs the reserved ecc seeds. Lane 1 runs those
 * for which lane 0 has no time, and the raft seeds. Each then turns to the round.
 * @param {number} lane @param {readonly Job[]} jobs @param {Budget} budget @returns {Job | undefined}
 */
export function planLaneJob(lane, jobs, budget) {
  const { secondsLeft, spent, hasSeeds = true } = budget;
  const usableSeconds = hasSeeds ? secondsLeft - MIN_SEEDS_SECONDS : 0;
  /** @param {Mode} mode @param {number} wanted @returns {Job} */
  const seeds = (mode, wanted) => {
    const seconds = Math.min(Math.max(wanted, MIN_SEEDS_SECONDS), JOB_SECONDS, usableSeconds);
    const slice = { firstTest: 0, seconds };
    return { files: [fileOf(mode)], seconds, dueSeconds: 0, isExclusive: false, slice, mode };
  };
  if (usableSeconds > 0) {
    const eccSeconds = owedSeconds('ecc', budget) - (lane === 0 ? 0 : usableSeconds);
    if (eccSeconds > 0) return seeds('ecc', eccSeconds);
    if (lane > 0 && owedSeconds('raft', budget) > 0) return seeds('raft', owedSeconds('raft', budget));
  }
  const due = jobs.find((job) => !job.isExclusive && job.seconds <= secondsLeft);
  if (due !== undefined || usableSeconds <= 0) return due;
  const isRaftBehind = spent.raft / RESERVED_SHARE.raft < spent.ecc / RESERVED_SHARE.ecc;
  return seeds(isRaftBehind ? 'raft' : 'ecc', JOB_SECONDS);
}

/**
 * @typedef {object} Outcome
 * @property {number} seed
 * @property {number} seconds
 * @property {number} endedAtMs
 * @property {readonly string[]} failed The files that failed.
 * @property {number} [nextTest] It is present if the slice ended before its file did.
 * @property {boolean} [wasStopped] Whether the run ended before the job did.
 */

/**
 * Returns the record after a job of the round.
 * @param {SoakRecord} record @param {Job} job @param {Outcome} outcome @param {Record<string, string>} digests
 * @returns {SoakRecord}
 */
export function recordJob(record, { files }, { seed, seconds, endedAtMs, failed, nextTest, wasStopped }, digests) {
  /** @param {string} file @returns {FileRecord} */
  const entryOf = (file) => {
    const { failedSeed, progress, ...entry } = record[file] ?? {};
    // The time of a batch says nothing about one of its files.
    const measured = files.length === 1 && isLong(file) ? Math.ceil(seconds) : undefined;
    const longest = measured && Math.max(measured, entry.jobSeconds ?? 0);
    if (wasStopped) return { ...entry, failedSeed, progress, jobSeconds: longest };
    if (failed.includes(file)) return { ...entry, failedSeed: seed, progress };
    const code = progress === undefined || progress.code === digests[file] ? digests[file] : undefined;
    const jobSeconds = progress === undefined && nextTest === undefined ? measured : longest;
    if (nextTest === undefined) return { passedAtMs: endedAtMs, code, jobSeconds };
    return { ...entry, jobSeconds, progress: { nextTest, seed, seconds: (progress?.seconds ?? 0) + seconds, code } };
  };
  return { ...record, ...Object.fromEntries(files.map((file) => [file, entryOf(file)])) };
}

const MAX_NAMED = 10;

const minutes = (/** @type {number} */ seconds) => `${Math.ceil(seconds / 60)} min`;

/** @param {readonly Job[]} jobs */
export function describeDue(jobs) {
  if (jobs.length === 0) return 'The round is complete. The next soak run begins a new one.';
  const files = jobs.flatMap((job) => job.files);
  const longest = Math.max(...jobs.map((job) => job.seconds));
  const total = jobs.reduce((sum, job) => sum + job.dueSeconds / (job.isExclusive ? 1 : LANES), 0);
  return [
    `Files still due: ${files.length}, for about ${minutes(Math.max(total, longest))} besides the seeds; ` +
      `the longest job needs ${minutes(longest)}.`,
    ...files.slice(0, MAX_NAMED),
    ...(files.length > MAX_NAMED ? ['...'] : []),
  ].join('\n  ');
}

/**
 * Says how the time of both lanes was used.
 * @param {string} commit @param {number} seconds The duration of the run.
 * @param {Record<Mode | 'round', { seconds: number, passed: number, failed: number }>} totals They count seeds or jobs.
 */
export function describeTime(commit, seconds, totals) {
  const share = (laneSeconds) => `${Math.round((100 * laneSeconds) / (LANES * seconds))}%`.padStart(4);
  const line = (name, unit, { seconds: used, passed, failed }) =>
    `${share(used)}  ${name}: ${passed + failed} ${unit}, ${failed} failed`;
  const rest = Object.values(totals).reduce((sum, total) => sum - total.seconds, LANES * seconds);
  return [
    `Soaked commit ${commit} for ${(seconds / 60).toFixed(1)} min in ${LANES} lanes:`,
    ...MODES.map((mode) => line(`random ${mode} runs`, 'seeds', totals[mode])),
    line('the round', 'jobs', totals.round),
    `${share(Math.max(0, rest))}  checkout, build, stopped jobs and idle time`,
  ].join('\n  ');
}
