import { expect, onTestFinished, test, vi } from 'vitest';
import type { DataPlane } from '../../../src/actors/data/data-plane.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { ActivityWatch } from '../../../src/node/monitoring/activity-watch.js';
import { MetricsRecorder } from '../../../src/platform/metrics/recorder.js';
import { Activity } from '../../../src/service/reports/activity/activity.js';
import { SPAN_MS } from '../../../src/service/reports/status/overview.js';

test('a sample has the longest event-loop lag of its own span, as it was measured', () => {
  vi.useFakeTimers();
  const metrics = new MetricsRecorder();
  const plane = { stores: [], storeStats: { keys: 0, bytes: 0 } as DataPlane['storeStats'], currentView: undefined };
  const watch = new ActivityWatch(
    'n1',
    new Activity(metrics, Date.now, () => 0),
    metrics,
    plane,
    () => [],
    NULL_LOGGER,
  );
  onTestFinished(() => {
    watch.stop();
    vi.useRealTimers();
  });
  watch.start();
  for (const lags of [[3, 121, 40], [7]]) {
    for (const lagMs of lags) watch.onLag(lagMs);
    vi.advanceTimersByTime(SPAN_MS);
  }
  expect(watch.report(0).samples.map(({ lateMs }) => lateMs)).toEqual([121, 7]);
});
