import { beforeEach, expect, test } from 'vitest';
import { MAX_REST_MS, TURN_MS } from '../../../src/base/scheduling/background-queue.js';
import { AsyncJob, type JobName, type JobState, MAX_REMOTE_MS } from '../../../src/base/scheduling/jobs.js';
import { guardedScheduler } from '../../../src/base/scheduling/scheduler.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const RUN_MS = 5_000;

/** Its timers fire late, as those of a contended thread do. */
class LateScheduler extends VirtualScheduler {
  lateMs = 0;

  override after(delayMs: number, task: () => void): () => void {
    return super.after(delayMs + this.lateMs, task);
  }
}

let scheduler: LateScheduler;

beforeEach(() => {
  scheduler = new LateScheduler();
});

/** Runs jobs whose steps take a millisecond, and returns each one's share of the time. */
async function sharesOf(names: readonly JobName[], hasClients: boolean): Promise<number[]> {
  const endMs = scheduler.nowMs() + RUN_MS;
  const jobs = names.map((name) => ({
    name,
    steps: 0,
    step(): JobState {
      if (scheduler.nowMs() >= endMs) return 'done';
      if (hasClients) scheduler.background.onClientWork();
      scheduler.hold(1);
      this.steps++;
      return 'busy';
    },
  }));
  for (const job of jobs) scheduler.background.add(job).wake();
  await scheduler.advance(RUN_MS);
  return jobs.map(({ steps }) => steps / RUN_MS);
}

test('without clients, jobs get all the time, in short turns', async () => {
  expect(await sharesOf(['rebuild', 'resync-send'], false)).toEqual([0.5, 0.5]);
  expect(scheduler.iterations).toBeGreaterThanOrEqual(RUN_MS / TURN_MS);
});

test('beside clients, all jobs together get half of the time, and all of it once the clients have left', async () => {
  const shares = await sharesOf(['rebuild', 'maintenance', 'backup', 'recompression'], true);
  const total = shares.reduce((sum, share) => sum + share);
  expect(total).toBeLessThanOrEqual(0.5);
  expect(total).toBeGreaterThan(0.45);
  await scheduler.advance(1_000);
  expect(await sharesOf(['rebuild'], false)).toEqual([1]);
});

test('the share falls to 3% under contention, and recovers afterwards', async () => {
  await sharesOf(['rebuild'], true);
  scheduler.lateMs = 3;
  await sharesOf(['rebuild'], true);
  expect((await sharesOf(['rebuild'], true))[0]).toBeCloseTo(0.03, 2);
  scheduler.lateMs = 0;
  await sharesOf(['rebuild'], true);
  expect((await sharesOf(['rebuild'], true))[0]).toBeCloseTo(0.5, 1);
});

test('upkeep keeps a larger share under contention', async () => {
  scheduler.lateMs = 2;
  expect((await sharesOf(['maintenance'], true))[0]).toBeGreaterThan(0.25);
});

test.each([true, false])('redundancy gets most time, and no priority starves (clients: %s)', async (hasClients) => {
  // Time that a priority has used alone is not held against it.
  await sharesOf(['rebuild'], hasClients);
  const names = ['rebuild', 'maintenance', 'maintenance', 'flush', 'backup', 'periodic-scrub'] as const;
  const [redundancy, ...others] = await sharesOf(names, hasClients);
  expect(redundancy).toBeGreaterThan(others.reduce((sum, share) => sum + share));
  expect(Math.min(...others)).toBeGreaterThan(0.02);
});

test('periodic jobs take a twentieth of an idle thread, and their rests delay no other job', async () => {
  expect((await sharesOf(['periodic-scrub'], false))[0]).toBeCloseTo(0.05, 2);
  expect((await sharesOf(['backup', 'periodic-scrub'], false))[0]).toBeGreaterThan(0.94);
});

test('time that is charged from outside delays the next step, but never beyond the longest rest', async () => {
  const stepsAtMs: number[] = [];
  const job = scheduler.background.add({ name: 'rebuild', step: () => (stepsAtMs.push(scheduler.nowMs()), 'idle') });
  scheduler.background.onClientWork();
  for (let ms = 0; ms < 2 * MAX_REST_MS; ms += 10) {
    job.charge(1_000);
    job.wake();
    await scheduler.advance(10);
  }
  expect(stepsAtMs).toEqual([MAX_REST_MS, 2 * MAX_REST_MS]);
});

test('a turn ends even if the clock stands still', async () => {
  let steps = 0;
  scheduler.background.add({ name: 'flush', step: () => (++steps < 1_000 ? 'busy' : 'done') }).wake();
  await scheduler.settle();
  expect(steps).toBe(1_000);
  expect(scheduler.iterations).toBeGreaterThan(10);
});

test.each([
  ['throttled', 2, [{ name: 'scrub', priority: 'bulk', state: 'throttled', progress: 0.5 }]],
  ['idle', 2, []],
  ['done', 1, []],
] as const)('a job that reports %s takes %i steps for two wake-ups', async (state, expected, report) => {
  let done = 0;
  const job = scheduler.background.add({
    name: 'scrub',
    step: () => (done++, state),
    progress: () => ({ done, total: 4 }),
  });
  for (let i = 0; i < 2; i++) {
    job.wake();
    await scheduler.advance(1_000);
  }
  expect(done).toBe(expected);
  expect(scheduler.background.report).toEqual(report);
});

test('a job ends when its guard no longer runs it', async () => {
  let steps = 0;
  const { background } = guardedScheduler(scheduler, (task) => (steps < 3 ? task() : undefined));
  background.add({ name: 'rebuild', step: () => (steps++, 'busy') }).wake();
  await scheduler.settle();
  expect([steps, scheduler.background.report]).toEqual([3, []]);
});

test('an async job is charged for a bounded part of a wait, and resumes when it is ended', async () => {
  const job = new AsyncJob('scrub', scheduler);
  void job.remotely(new Promise<void>((resolve) => scheduler.after(500, resolve)));
  await scheduler.advance(500);
  expect(scheduler.background.jobMs.get('scrub')).toBe(MAX_REMOTE_MS);
  const turn = job.turn();
  job.end();
  await Promise.all([turn, job.turn()]);
});
