/** Decides what a soak run does next. A file is due until it has passed a soak run with its current inputs. */
import { isExclusive, isLong, secondsOf } from './test-plan.mjs';

/**
 * @typedef {object} FileRecord
 * @property {number} [passedAtMs]
 * @property {string} [code] The digest of the inputs (soak-inputs.mjs) with which the file last passed.
 * @property {number} [failedSeed] The file keeps this seed until it passes, so that a fresh one cannot hide a fault.
 * @typedef {Record<string, FileRecord>} SoakRecord
 * @typedef {{ files: string[], seconds: number, isExclusive: boolean, seed: number | undefined }} Job
 */

/** Short files share a Vitest process for about this long, because starting one takes longer than most of them. */
const BATCH_SECONDS = 40;

/** @param {readonly string[]} files @param {SoakRecord} record @param {Record<string, string>} digests */
export const dueFiles = (files, record, digests) => files.filter((file) => record[file]?.code !== digests[file]);

/** Makes every file due again, and keeps their order. @param {SoakRecord} record @returns {SoakRecord} */
export const newRound = (record) =>
  Object.fromEntries(Object.entries(record).map(([file, entry]) => [file, { ...entry, code: undefined }]));

/**
 * Orders files: the nemesis, then failures, then those that passed least recently, with long files first among equals.
 * @param {readonly string[]} files @param {SoakRecord} record @returns {Job[]}
 */
export function planJobs(files, record) {
  const rank = (file) => (isExclusive(file) ? 0 : record[file]?.failedSeed === undefined ? 2 : 1);
  const passedAtMs = (file) => record[file]?.passedAtMs ?? 0;
  const ordered = files.toSorted(
    (a, b) => rank(a) - rank(b) || passedAtMs(a) - passedAtMs(b) || Number(isLong(b)) - Number(isLong(a)),
  );
  /** @type {Job[]} */
  const jobs = [];
  let batch;
  for (const file of ordered) {
    const [seconds, seed] = [secondsOf(file), record[file]?.failedSeed];
    const isBatched = !isLong(file) && seed === undefined;
    if (isBatched && batch !== undefined && batch.seconds + seconds <= BATCH_SECONDS) {
      batch.files.push(file);
      batch.seconds += seconds;
      continue;
    }
    jobs.push({ files: [file], seconds, isExclusive: isExclusive(file), seed });
    if (isBatched) batch = jobs.at(-1);
  }
  return jobs;
}

/**
 * Runs the jobs that are expected to end in time: the exclusive ones alone, and then two at a time.
 * @param {readonly Job[]} jobs @param {() => number} secondsLeft @param {(job: Job) => Promise<void>} run
 */
export async function runJobs(jobs, secondsLeft, run) {
  const lane = async (/** @type {Job[]} */ queue) => {
    for (let job = queue.shift(); job; job = queue.shift()) if (job.seconds <= secondsLeft()) await run(job);
  };
  await lane(jobs.filter((job) => job.isExclusive));
  const parallel = jobs.filter((job) => !job.isExclusive);
  await Promise.all([lane(parallel), lane(parallel)]);
}

const MAX_NAMED = 10;

/** @param {readonly Job[]} jobs */
export function describeDue(jobs) {
  if (jobs.length === 0) return 'Nothing is due. The next soak run begins a new round.';
  const files = jobs.flatMap((job) => job.files);
  const longest = Math.max(...jobs.map((job) => job.seconds));
  const total = jobs.reduce((sum, job) => sum + job.seconds / (job.isExclusive ? 1 : 2), 0);
  const minutes = (seconds) => `${Math.ceil(seconds / 60)} min`;
  return [
    `Files still due: ${files.length}, for about ${minutes(Math.max(total, longest))}; the longest needs ${minutes(longest)}.`,
    ...files.slice(0, MAX_NAMED),
    ...(files.length > MAX_NAMED ? ['...'] : []),
  ].join('\n  ');
}
