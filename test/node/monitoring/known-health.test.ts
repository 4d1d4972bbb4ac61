/** Tests what node n1 makes of the leader's verdicts. */
import { expect, test, vi } from 'vitest';
import type { ClusterHealth, HealthRecord } from '../../../src/core/cluster/health/node-health.js';
import { KnownHealth } from '../../../src/node/monitoring/known-health.js';
import { renderRecorded } from '../../../src/platform/metrics/exposition.js';
import { MetricsRecorder } from '../../../src/platform/metrics/recorder.js';
import { incarnationOf } from '../../core/cluster/some-maps.js';

const SELF = incarnationOf(1);

function verdict(changed: Partial<HealthRecord> = {}): ClusterHealth {
  const figures = { latencyMs: 200, usualMs: 2, incidents: 1, ageRounds: 0, probationRounds: 10, goodRounds: 0 };
  return {
    processes: [],
    latencies: [{ nodeId: SELF.nodeId, flushMs: 200 }],
    records: [{ ...SELF, ...figures, cause: 'disk', decision: 'excluded', ...changed }],
  };
}

test.each<Partial<HealthRecord>>([
  { incarnation: 999 },
  { goodRounds: 10 },
  { decision: 'redundancy' },
  incarnationOf(2),
])('a record with %j does not exclude the node', (changed) => {
  const health = new KnownHealth(SELF, new MetricsRecorder(), vi.fn());
  health.onHealth(verdict(changed), 0);
  expect(health.exclusion).toBeUndefined();
});

test('a verdict and its metrics last until the leader has not repeated it for ten seconds', () => {
  const [metrics, onChanged] = [new MetricsRecorder(), vi.fn()];
  const series = (): string[] => renderRecorded(metrics).match(/^.*\{peer=.*/gm) ?? [];
  const health = new KnownHealth(SELF, metrics, onChanged);
  for (const nowMs of [0, 1_000]) health.onHealth(verdict(), nowMs);
  health.maybeExpire(10_999);
  expect(health.exclusion).toContain('n1 has a slow disk');
  expect(series()).toEqual([
    'dcache_peer_latency_seconds{peer="n1",of="flush"} 0.2',
    'dcache_peer_suspect{peer="n1",cause="disk",decision="excluded"} 1',
  ]);
  health.maybeExpire(11_000);
  expect([health.exclusion, health.excluded, series()]).toEqual([undefined, [], []]);
  expect(onChanged).toHaveBeenCalledTimes(2);
});
