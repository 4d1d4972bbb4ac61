import { describe, expect, test } from 'vitest';
import {
  describeDue,
  describeTime,
  dueFiles,
  type Job,
  newRound,
  type Outcome,
  planExclusiveJob,
  planJobs,
  planLaneJob,
  recordJob,
  type SoakRecord,
} from '../../bin/tooling/soak-plan.mjs';
import { allFiles, isLong, secondsOf } from '../../bin/tooling/test-plan.mjs';

const NEMESIS = 'test/nemesis/ecc.test.ts';
const BACKUP = 'test/process/backup.test.ts';
const TLS = 'test/process/tls.test.ts';
const ZONES = 'test/process/zones.test.ts';

const FILES = allFiles();
const DIGESTS = Object.fromEntries(FILES.map((file) => [file, 'a']));

test('a round has every file once, except the random runs, and a process for each long one', () => {
  const jobs = planJobs(dueFiles(FILES, {}, DIGESTS), {});
  const random = ['test/simulator/many-seeds.ecc.test.ts', 'test/simulator/many-seeds.raft.test.ts'];
  expect([...jobs.flatMap(({ files }) => files), ...random].sort()).toEqual(FILES);
  expect(jobs.filter(({ files }) => files.length > 1 && files.some(isLong))).toEqual([]);
  expect(jobs[0]?.isExclusive).toBe(true);
});

test('a failure comes first with its seed, and then the oldest pass', () => {
  const record = {
    [NEMESIS]: { passedAtMs: 9 },
    [BACKUP]: { passedAtMs: 2 },
    [TLS]: { passedAtMs: 1 },
    [ZONES]: { passedAtMs: 10, failedSeed: 77 },
  };
  expect(planJobs([BACKUP, TLS, ZONES, NEMESIS], record).map(({ files, seed }) => [...files, seed])).toEqual([
    [ZONES, 77],
    [TLS, undefined],
    [BACKUP, undefined],
    [NEMESIS, undefined],
  ]);
});

test('without seeds, both lanes work on the round, and end with it', () => {
  const budget = { totalSeconds: 900, secondsLeft: 900, spent: { ecc: 0, raft: 0 }, hasSeeds: false };
  for (const lane of [0, 1]) {
    expect(planLaneJob(lane, planJobs([TLS], {}), budget)?.files).toEqual([TLS]);
    expect(planLaneJob(lane, [], budget)).toBeUndefined();
  }
});

test('a pass holds until the inputs of its file change or a new round begins', () => {
  const record = { [TLS]: { passedAtMs: 1, code: 'a' } };
  expect(dueFiles([TLS, ZONES], record, { [TLS]: 'a', [ZONES]: 'b' })).toEqual([ZONES]);
  expect(dueFiles([TLS], record, { [TLS]: 'b' })).toEqual([TLS]);
  expect(dueFiles([TLS], newRound(record), { [TLS]: 'a' })).toEqual([TLS]);
});

describe('a long file', () => {
  const nextOf = (record: SoakRecord): Job => planJobs([BACKUP], record)[0] ?? expect.unreachable();
  const after = (record: SoakRecord, outcome: Partial<Outcome>, code = 'a'): SoakRecord =>
    recordJob(
      record,
      nextOf(record),
      { seed: 7, seconds: 70, endedAtMs: 5, failed: [], ...outcome },
      { [BACKUP]: code },
    );
  const begun = after({}, { nextTest: 4 });

  test('continues at its next test with the same seed, and passes with its last slice', () => {
    expect(dueFiles([BACKUP], begun, DIGESTS)).toEqual([BACKUP]);
    expect(nextOf(begun)).toMatchObject({ seed: 7, seconds: 70, slice: { firstTest: 4, seconds: 60 } });
    expect(dueFiles([BACKUP], after(begun, {}), DIGESTS)).toEqual([]);
  });

  test('continues after a change of its inputs, but then remains due', () => {
    const ended = after(after(begun, { nextTest: 6 }, 'b'), {});
    expect(dueFiles([BACKUP], ended, DIGESTS)).toEqual([BACKUP]);
    expect(ended[BACKUP]?.passedAtMs).toBe(5);
    expect(nextOf(ended).slice?.firstTest).toBe(0);
  });

  test('repeats a slice that failed', () => {
    const failed = after(begun, { failed: [BACKUP], nextTest: 6 });
    expect(nextOf(failed)).toMatchObject({ seed: 7, slice: { firstTest: 4 } });
  });

  test('repeats a slice that was stopped, once there is more time for it', () => {
    const stopped = after(begun, { wasStopped: true, seconds: 200 });
    expect(stopped[BACKUP]?.failedSeed).toBeUndefined();
    expect(nextOf(stopped)).toMatchObject({ seconds: 200, slice: { firstTest: 4 } });
  });
});

/**
 * Performs a soak run on virtual time, with half a minute for the build. Each test of a long file takes ten seconds,
 * and the round's jobs are `slowdown` times as slow as recorded.
 */
function simulateSoak(minutes: number, before: SoakRecord, slowdown = 1) {
  const totalSeconds = 60 * minutes;
  let record = before;
  const started: { job: Job; from: number; to: number }[] = [];
  const spentOn = (mode: string, until: number): number =>
    started.reduce((sum, { job, from, to }) => sum + (job.mode === mode ? Math.min(to, until) - from : 0), 0);

  function perform(now: number, plan: typeof planExclusiveJob): number | undefined {
    const running = new Set(started.flatMap(({ job, to }) => (to > now ? job.files : [])));
    const free = dueFiles(FILES, record, DIGESTS).filter((file) => !running.has(file));
    const spent = { ecc: spentOn('ecc', now), raft: spentOn('raft', now) };
    const job = plan(planJobs(free, record), { totalSeconds, secondsLeft: totalSeconds - now, spent });
    if (job === undefined) return undefined;
    let seconds = job.seconds + 5;
    if (job.mode === undefined) {
      const { firstTest = 0, seconds: limit = Infinity } = job.slice ?? {};
      const rest = job.files.reduce((sum, file) => sum + secondsOf(file), -10 * firstTest);
      const nextTest = rest > limit ? firstTest + limit / 10 : undefined;
      seconds = slowdown * Math.min(rest, limit);
      const outcome = { seed: 1, seconds, endedAtMs: 1, failed: [], ...(nextTest === undefined ? {} : { nextTest }) };
      record = recordJob(record, job, outcome, DIGESTS);
    }
    started.push({ job, from: now, to: now + seconds });
    return now + seconds;
  }

  let now = 30;
  for (let end; (end = perform(now, planExclusiveJob)) !== undefined;) now = end;
  for (const freeAt = [now, now]; (now = Math.min(...freeAt)) < Infinity;) {
    const lane = freeAt.indexOf(now);
    freeAt[lane] = perform(now, (jobs, budget) => planLaneJob(lane, jobs, budget)) ?? Infinity;
  }
  const seconds = Math.max(...started.map(({ to }) => to));
  const shareOf = (mode: string): number => spentOn(mode, Infinity) / (2 * totalSeconds);
  return { record, started, seconds, ecc: shareOf('ecc'), raft: shareOf('raft') };
}

describe('soak runs', () => {
  const isComplete = (record: SoakRecord): boolean => dueFiles(FILES, record, DIGESTS).length === 0;

  test('of 15 minutes end on time, give half of it to ecc seeds, and together complete the round', () => {
    let record: SoakRecord = {};
    for (let runs = 0; !isComplete(record); runs++) {
      expect(runs).toBeLessThan(50);
      const run = simulateSoak(15, record);
      expect(run.ecc).toBeGreaterThan(0.5);
      expect(run.raft).toBeGreaterThan(0.03);
      expect(Math.abs(run.seconds - 900)).toBeLessThanOrEqual(10);
      record = run.record;
    }
  });

  test('give half of the time to ecc seeds although other files take twice as long', () => {
    const first = simulateSoak(15, {}, 2);
    expect(first.ecc).toBeGreaterThan(0.5);
    expect(simulateSoak(15, first.record, 2).ecc).toBeGreaterThan(0.5);
  });

  test('of five hours complete the round, run exclusive jobs alone, and spend the rest on seeds', () => {
    const { record, started, seconds } = simulateSoak(300, {});
    expect(isComplete(record)).toBe(true);
    expect(seconds).toBeGreaterThan(300 * 60 - 10);
    expect(started.at(-1)?.job.mode).toBeDefined();
    for (const alone of started.filter(({ job }) => job.isExclusive)) {
      expect(started.filter(({ from, to }) => from < alone.to && to > alone.from)).toEqual([alone]);
    }
  });
});

const job = (name: string, seconds: number, isExclusive = false): Job => ({
  files: [name],
  seconds,
  dueSeconds: seconds,
  isExclusive,
});

test('an exclusive job does not take the time of the files before it', () => {
  const budget = { totalSeconds: 900, secondsLeft: 900, spent: { ecc: 0, raft: 0 } };
  const nemesis = job('nemesis', 150, true);
  expect(planExclusiveJob([job('a', 400), nemesis], budget)).toBe(nemesis);
  expect(planExclusiveJob([job('a', 500), nemesis], budget)).toBeUndefined();
});

test('the summary says what is due and how long it takes', () => {
  expect(describeDue([job('a', 120, true), job('b', 180), job('c', 180)])).toBe(
    'Files still due: 3, for about 5 min besides the seeds; the longest job needs 3 min.\n  a\n  b\n  c',
  );
  expect(describeDue([])).toMatch(/^The round is complete/);
});

test('the summary names the commit, and the share and the seeds of each mode', () => {
  const totals = {
    ecc: { seconds: 954, passed: 150, failed: 1 },
    raft: { seconds: 72, passed: 60, failed: 0 },
    round: { seconds: 720, passed: 12, failed: 0 },
  };
  expect(describeTime('abc1234', 900, totals).split('\n')).toEqual([
    'Soaked commit abc1234 for 15.0 min in 2 lanes:',
    '   53%  random ecc runs: 151 seeds, 1 failed',
    '    4%  random raft runs: 60 seeds, 0 failed',
    '   40%  the round: 12 jobs, 0 failed',
    '    3%  checkout, build, stopped jobs and idle time',
  ]);
});
