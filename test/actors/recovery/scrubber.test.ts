/** Tests how a scrub pass handles stripes that cannot be checked immediately. */
import { beforeEach, expect, test } from 'vitest';
import { Scrubber } from '../../../src/actors/recovery/scrubber.js';
import type { Finding, StripeFindings } from '../../../src/actors/recovery/stripe-check.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import type { Paced } from '../../../src/base/paced.js';
import type { ScrubProgress } from '../../../src/service/scrub-run.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;

beforeEach(() => {
  scheduler = new VirtualScheduler();
});

function* listed(stripes: readonly number[]): Paced<readonly number[]> {
  yield;
  return stripes;
}

/** @param checks The results of successive checks, by stripe. The last one repeats. */
async function scrub(checks: readonly (readonly (readonly Finding[])[])[]): Promise<ScrubProgress | undefined> {
  const seen = checks.map(() => 0);
  const group = {
    group: 0,
    missingStripes: () => listed([]),
    incompleteStripes: () => [],
    stripes: () => listed(checks.map((_, stripe) => stripe)),
    check: (stripe: number) => {
      const of = checks[stripe] ?? [];
      const findings = of[Math.min(seen[stripe] ?? 0, of.length - 1)] ?? [];
      seen[stripe] = (seen[stripe] ?? 0) + 1;
      return Promise.resolve({ findings, bytes: 100 });
    },
    foldMissing: () => Promise.resolve(0),
  };
  const scrubber = new Scrubber({
    scheduler,
    logger: NULL_LOGGER,
    metrics: NULL_METRICS,
    intervalMs: 0,
    groups: () => [group],
  });
  let result: ScrubProgress | undefined;
  void scrubber.run().done.then((progress) => (result = progress));
  await scheduler.advance(30_000);
  return result;
}

test('a stripe that changed during its check is checked again after the others', async () => {
  expect(await scrub([[['right']], [['unchecked'], ['unchecked'], ['right']], [['right', 'right']]])).toMatchObject({
    stripes: 3,
    stripesDone: 3,
    shards: 4,
    mended: 0,
    unchecked: 0,
  });
});

test('a repair in the first check counts, although the second finds no damage', async () => {
  expect(
    await scrub([
      [
        ['mended', 'unchecked'],
        ['right', 'right'],
      ],
    ]),
  ).toMatchObject({
    stripesDone: 1,
    shards: 2,
    mended: 1,
    unchecked: 0,
  });
});

test('data that stays uncheckable is reported, regardless of its amount', async () => {
  const checks = Array.from({ length: 100 }, () => [['unchecked'] as const]);
  expect(await scrub(checks)).toMatchObject({ stripesDone: 100, shards: 100, unchecked: 100 });
});

test('a periodic pass leaves an idle node mostly idle, until a scrub is requested', async () => {
  const group = {
    group: 0,
    missingStripes: () => listed([]),
    incompleteStripes: () => [],
    stripes: () => listed(Array.from({ length: 1_000 }, (_, stripe) => stripe)),
    check: () => new Promise<StripeFindings>((done) => scheduler.after(1, () => done({ findings: [], bytes: 0 }))),
    foldMissing: () => Promise.resolve(0),
  };
  const deps = { scheduler, logger: NULL_LOGGER, metrics: NULL_METRICS, intervalMs: 1, groups: () => [group] };
  const scrubber = new Scrubber(deps);
  await scheduler.advance(1);
  scrubber.tick();
  await scheduler.advance(1_000);
  expect(scheduler.background.report).toMatchObject([{ name: 'periodic-scrub' }]);
  expect(scheduler.background.report[0]?.progress).toBeCloseTo(0.05, 2);
  const run = scrubber.run();
  await scheduler.advance(1_000);
  expect([run.progress.stripesDone, scheduler.background.report]).toEqual([1_000, []]);
});
