import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { FIRST_PAUSE_MS, Outcomes, SHORTAGE_RETRY_MS } from '../../../src/actors/data/request-retries.js';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { Activity } from '../../../src/service/reports/activity/activity.js';
import { RequestCounts } from '../../../src/service/reports/activity/request-counts.js';
import { seededRandom } from '../../support/seeds.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each([
  [1_500, 'NOT_ENOUGH_NODES', SHORTAGE_RETRY_MS / 2, 'count'],
  [1_500, 'NOT_ENOUGH_NODES', SHORTAGE_RETRY_MS * 2, 'NOT_ENOUGH_NODES'],
  [5_000, 'NO_LEADER', 3_000, 'count'],
  [5_000, 'NO_LEADER', 6_000, 'NO_LEADER'],
  [5_000, 'DEADLINE_EXCEEDED', 0, 'count'],
] as const)(
  'a request that has waited for %i ms, and then meets %s for %i ms, gets %s',
  (waitedMs, cause, failingMs, expected) => {
    const failure = new DcacheError(cause, 'no node answers');
    const endMs = performance.now() + waitedMs + failingMs;
    const outcomes = new Outcomes({
      counts: new RequestCounts(NULL_METRICS),
      activity: new Activity(NULL_METRICS, Date.now, seededRandom()),
      plane: {
        ask: (_request, _timeoutMs, _forwarded, caller) =>
          performance.now() < endMs ? caller.onFailure(failure) : caller.onReply({ type: 'count', keys: 0 }),
      },
    });
    const seen: string[] = [];
    const pending = outcomes.begin(
      { type: 'count' },
      { onReply: ({ type }) => void seen.push(type), onFailure: ({ code }) => void seen.push(code) },
      undefined,
      FIRST_PAUSE_MS,
    );
    vi.advanceTimersByTime(waitedMs);
    pending.failed(failure);
    vi.advanceTimersByTime(10_000);
    expect(seen).toEqual([expected]);
  },
);
