import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { FIRST_PAUSE_MS, Outcomes, SHORTAGE_RETRY_MS } from '../../../src/actors/data/request-retries.js';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { Activity } from '../../../src/service/reports/activity/activity.js';
import { RequestCounts } from '../../../src/service/reports/activity/request-counts.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each([
  [SHORTAGE_RETRY_MS / 2, 'count'],
  [SHORTAGE_RETRY_MS * 2, 'NOT_ENOUGH_NODES'],
])('a request that has waited for a failover, and then meets a shortage of %i ms, gets %s', (shortageMs, expected) => {
  const shortage = new DcacheError('NOT_ENOUGH_NODES', 'too few nodes are up');
  const endMs = performance.now() + 1_500 + shortageMs;
  const outcomes = new Outcomes({
    counts: new RequestCounts(NULL_METRICS),
    activity: new Activity(NULL_METRICS, Date.now, Math.random),
    plane: {
      ask: (_request, _timeoutMs, _forwarded, caller) =>
        performance.now() < endMs ? caller.onFailure(shortage) : caller.onReply({ type: 'count', keys: 0 }),
    },
  });
  const seen: string[] = [];
  const pending = outcomes.begin(
    { type: 'count' },
    { onReply: ({ type }) => void seen.push(type), onFailure: ({ code }) => void seen.push(code) },
    undefined,
    FIRST_PAUSE_MS,
  );
  vi.advanceTimersByTime(1_500);
  pending.failed(shortage);
  vi.advanceTimersByTime(10_000);
  expect(seen).toEqual([expected]);
});
