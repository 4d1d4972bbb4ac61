/** Replays the health reports of real clusters (docs/internals/slow-nodes.md). Each file in recordings/ is a test. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseRecording, replay } from '../../../support/health-recording.js';

const FOLDER = join(import.meta.dirname, 'recordings');
/** A shorter recording could have no suspect merely for lack of time. */
const MIN_ROUNDS = 8;

test.each(readdirSync(FOLDER))('only sick nodes are suspected and excluded in %s', (name) => {
  const { description, expected, rounds } = parseRecording(readFileSync(join(FOLDER, name), 'utf8'));
  expect(rounds.length).toBeGreaterThanOrEqual(MIN_ROUNDS);
  expect(replay(rounds), description).toEqual(expected);
});
