/** Keeps what runs have reached in a folder, to which any number of processes may add, and reports its sum. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describeBranches, describeLines, measureBranches } from './branches.js';
import { describePairsByMode, type RunFeatures } from './feature-pairs.js';

const FEATURES_FILE = 'features.jsonl';
const LINES_FILE = 'unreached-lines.txt';

export function recordFeatures(folder: string, run: RunFeatures): void {
  mkdirSync(folder, { recursive: true });
  appendFileSync(join(folder, FEATURES_FILE), `${JSON.stringify(run)}\n`);
}

export function hasRecords(folder: string): boolean {
  return existsSync(join(folder, FEATURES_FILE));
}

/** The working directory must be the root of the project. */
export async function describeRecords(folder: string): Promise<string> {
  const branches = await measureBranches(folder, resolve('dist'));
  writeFileSync(join(folder, LINES_FILE), describeLines(branches));
  const lines = readFileSync(join(folder, FEATURES_FILE), 'utf8').trimEnd().split('\n');
  return [
    describeBranches(branches),
    `${join(folder, LINES_FILE)} lists their lines.`,
    ...describePairsByMode(lines.map((line) => JSON.parse(line) as RunFeatures)),
  ].join('\n');
}
