import { expect, test } from 'vitest';
import { describeDue, dueFiles, type Job, newRound, planJobs, runJobs } from '../../bin/tooling/soak-plan.mjs';
import { allFiles, isLong } from '../../bin/tooling/test-plan.mjs';

const NEMESIS = 'test/nemesis/ecc.test.ts';
const BACKUP = 'test/process/backup.test.ts';
const TLS = 'test/process/tls.test.ts';
const ZONES = 'test/process/zones.test.ts';

test('a round has every file once, and a process for each long one', () => {
  const jobs = planJobs(allFiles(), {});
  expect(jobs.flatMap(({ files }) => files).sort()).toEqual(allFiles());
  expect(jobs.filter(({ files }) => files.length > 1 && files.some(isLong))).toEqual([]);
});

test('the nemesis comes first, then a failure with its seed, and then the oldest pass', () => {
  const record = {
    [NEMESIS]: { passedAtMs: 9 },
    [BACKUP]: { passedAtMs: 2 },
    [TLS]: { passedAtMs: 1 },
    [ZONES]: { failedSeed: 77 },
  };
  expect(planJobs([BACKUP, TLS, ZONES, NEMESIS], record).map(({ files, seed }) => [...files, seed])).toEqual([
    [NEMESIS, undefined],
    [ZONES, 77],
    [TLS, undefined],
    [BACKUP, undefined],
  ]);
});

test('a pass holds until the inputs of its file change or a new round begins', () => {
  const record = { [TLS]: { passedAtMs: 1, code: 'a' } };
  expect(dueFiles([TLS, ZONES], record, { [TLS]: 'a', [ZONES]: 'b' })).toEqual([ZONES]);
  expect(dueFiles([TLS], record, { [TLS]: 'b' })).toEqual([TLS]);
  expect(dueFiles([TLS], newRound(record), { [TLS]: 'a' })).toEqual([TLS]);
});

const job = (name: string, seconds: number, isExclusive = false): Job => ({
  files: [name],
  seconds,
  isExclusive,
  seed: undefined,
});

test('exclusive jobs run alone, others in pairs, and none starts that would end too late', async () => {
  const events: string[] = [];
  const jobs = [job('a', 1, true), job('b', 1, true), job('long', 61), job('c', 1), job('d', 60)];
  await runJobs(
    jobs,
    () => 60,
    async ({ files }) => {
      events.push(`+${files.join()}`);
      await Promise.resolve();
      events.push(`-${files.join()}`);
    },
  );
  expect(events.join(' ')).toBe('+a -a +b -b +c +d -c -d');
});

test('the summary says what is due and how long it takes', () => {
  expect(describeDue([job('a', 120, true), job('b', 180), job('c', 180)])).toBe(
    'Files still due: 3, for about 5 min; the longest needs 3 min.\n  a\n  b\n  c',
  );
  expect(describeDue([])).toMatch(/^Nothing is due/);
});
