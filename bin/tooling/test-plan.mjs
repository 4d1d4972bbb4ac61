/** Decides which test files a run of `npm test` includes, from test/suites.mjs and the recorded durations. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EXCLUSIVE, GATE, LONG, SHORT } from '../../test/suites.mjs';
import { ROOT, filesUnder } from './files.mjs';

const DURATIONS_FILE = join(ROOT, 'test/durations.json');
/** Shorter files are not recorded, so that a new unit test needs no entry. */
const MIN_RECORDED_SECONDS = 3;
const UNRECORDED_SECONDS = 0.5;

/** @type {Record<string, number>} The seconds that each file takes in a full run on two cores. */
export const DURATIONS = JSON.parse(readFileSync(DURATIONS_FILE, 'utf8'));

/** @returns {string[]} */
export const allFiles = () => filesUnder('test', (path) => path.endsWith('.test.ts'));

/** @param {readonly string[]} names from test/suites.mjs @param {string} file */
export const isListed = (names, file) =>
  names.some((name) => (name.endsWith('/') ? file.startsWith(`test/${name}`) : file === `test/${name}.test.ts`));

/** A soak run asks about every file before each job. @param {(file: string) => boolean} predicate */
function memoized(predicate) {
  /** @type {Map<string, boolean>} */
  const answers = new Map();
  return (/** @type {string} */ file) => {
    if (!answers.has(file)) answers.set(file, predicate(file));
    return answers.get(file) === true;
  };
}

export const isLong = memoized((file) => isListed(LONG, file) && !isListed(SHORT, file));

export const isExclusive = memoized((file) => isListed(EXCLUSIVE, file));

/** @param {string} file */
export const isReleaseTest = (file) => file.startsWith('test/release/');

/** @param {string} file */
export const secondsOf = (file) => DURATIONS[file] ?? UNRECORDED_SECONDS;

/**
 * Divides files into parts of about equal cost, by giving the costliest remaining file to the cheapest part.
 * @param {readonly string[]} files @param {number} count @returns {string[][]}
 */
export function partition(files, count, cost = secondsOf) {
  const parts = Array.from({ length: count }, () => ({ files: /** @type {string[]} */ ([]), cost: 0 }));
  for (const file of files.toSorted().sort((a, b) => cost(b) - cost(a))) {
    const cheapest = parts.reduce((best, part) => (part.cost < best.cost ? part : best));
    cheapest.files.push(file);
    cheapest.cost += cost(file);
  }
  return parts.map((part) => part.files.sort());
}

/** @returns {string[]} */
export const planGate = () => allFiles().filter((file) => !isLong(file) || isListed(GATE, file));

/** @param {{ index: number, count: number }} shard whose index counts from 1 @returns {string[]} */
export const planShard = ({ index, count }) => partition(allFiles(), count)[index - 1];

/** Replaces the durations of the measured files, and keeps the others. @param {Record<string, number>} measured */
export function recordDurations(measured) {
  const seconds = { ...DURATIONS, ...measured };
  const recorded = allFiles().filter((file) => seconds[file] >= MIN_RECORDED_SECONDS);
  const entries = recorded.map((file) => [file, Math.round(seconds[file])]);
  writeFileSync(DURATIONS_FILE, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}
