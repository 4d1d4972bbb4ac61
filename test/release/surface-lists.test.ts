/** Tests that this build keeps every name in the cumulative list of the releases' public names. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { missing, NAME_KINDS, recordedNames } from './public-names.js';
import { RELEASES } from './releases.js';

const ROOT = join(import.meta.dirname, '../..');

test('the list covers every release', () => {
  const releases = RELEASES.map(({ release }) => release);
  expect(missing(releases, recordedNames('release')), 'run `npm run release:record`').toEqual([]);
});

test.each(NAME_KINDS)('every $kind name still exists', async ({ kind, namesIn }) => {
  const recorded = recordedNames(kind);
  expect(recorded).not.toEqual([]);
  expect(missing(recorded, await namesIn(ROOT))).toEqual([]);
});
