/** Tests how a scrub pass handles stripes that cannot be checked immediately. */
import { beforeEach, expect, test } from 'vitest';
import { Scrubber } from '../../../src/actors/recovery/scrubber.js';
import type { Finding } from '../../../src/actors/recovery/stripe-check.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import type { ScrubProgress } from '../../../src/service/scrub-run.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;

beforeEach(() => {
  scheduler = new VirtualScheduler();
});

/** @param checks The results of successive checks, by stripe. The last one repeats. */
async function scrub(checks: readonly (readonly (readonly Finding[])[])[]): Promise<ScrubProgress | undefined> {
  const seen = checks.map(() => 0);
  const group = {
    group: 0,
    isBusy: false,
    incompleteStripes: () => [],
    stripes: () => checks.map((_, stripe) => stripe),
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
