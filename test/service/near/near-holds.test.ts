/** Tests the number of invalidations that a burst of changes causes. */
import { expect, test } from 'vitest';
import { areComplete, Invalidation } from '../../../src/core/store/watch/invalidations.js';
import { ALL_KEYS } from '../../../src/protocol/invalidated-keys.js';
import { type Holder, MAX_BURST_RECALLS, NearHolds } from '../../../src/service/near/near-holds.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('a burst ends with one invalidation of the partition for each holder, which replies wait for', () => {
  const rules = { drift: 1, pairsLeft: 10_000 };
  const deps = { partition: 0, rules, leaseRemainingMs: () => 500, onRecalled: () => undefined };
  const holds = new NearHolds({ ...deps, scheduler: new VirtualScheduler(), tagOf: ([tag = 0]) => tag });
  const sent = { keys: 0, partitions: 0 };
  const recall: Holder['recall'] = (_, tag) => {
    sent[tag === ALL_KEYS ? 'partitions' : 'keys']++;
    return new Invalidation();
  };
  for (const holder of Array.from({ length: 100 }, () => ({ recall })))
    for (let tag = 0; tag < 100; tag++) holds.issueHold(holder, tag);
  for (let tag = 0; tag < 100; tag++) holds.onChanged(Uint8Array.of(tag));
  expect([sent, rules.pairsLeft]).toEqual([{ keys: MAX_BURST_RECALLS, partitions: 100 }, 10_000]);
  expect(areComplete(holds.invalidationsOf([{ key: Uint8Array.of(99) }]))).toBe(false);
});
