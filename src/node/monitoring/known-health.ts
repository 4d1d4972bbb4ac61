/** Holds the leader's latest verdicts on slow nodes (docs/internals/slow-nodes.md), and exposes them as metrics. */
import {
  type ClusterHealth,
  type HealthRecord,
  isExcluded,
  isSuspect,
  NO_HEALTH,
  ROUND_MS,
} from '../../core/cluster/health/node-health.js';
import type { MetricsRecorder } from '../../platform/metrics/recorder.js';
import type { NodeReport, SuspectReport } from '../../service/reports/cluster-report.js';
import { describeSuspect, LATENCIES } from '../../service/reports/status/suspects.js';

/** Verdicts expire, because only a leader revokes them, and there may be none. */
const EXPIRY_MS = 10 * ROUND_MS;

export class KnownHealth {
  /** The ids of the excluded nodes. The list is replaced only when it changes. Read-only for other classes. */
  excluded: readonly string[] = [];
  private readonly self: Pick<HealthRecord, 'nodeId' | 'incarnation'>;
  private readonly metrics: MetricsRecorder;
  private readonly onExcludedChanged: () => void;
  private latencies = NO_HEALTH.latencies;
  private suspects = NO_HEALTH.records;
  private processes = NO_HEALTH.processes;
  private expiresAtMs = Infinity;

  constructor(self: KnownHealth['self'], metrics: MetricsRecorder, onExcludedChanged: () => void) {
    this.self = self;
    this.metrics = metrics;
    this.onExcludedChanged = onExcludedChanged;
  }

  get exclusions(): readonly HealthRecord[] {
    return this.suspects.filter(isExcluded);
  }

  /** Why this node is excluded, or undefined if it is not. */
  get exclusion(): string | undefined {
    const own = this.suspects.find((record) => record.nodeId === this.self.nodeId && isExcluded(record));
    return own && describeSuspect({ nodeId: own.nodeId, ...suspectReport(own) });
  }

  reportOf(nodeId: string): Pick<NodeReport, 'latency' | 'suspect' | 'recentRestarts'> {
    const latency = this.latencies.find((each) => each.nodeId === nodeId);
    const record = this.suspects.find((each) => each.nodeId === nodeId);
    const restarted = this.processes.find((each) => each.nodeId === nodeId && each.restarts > 0);
    return { latency, suspect: record && suspectReport(record), recentRestarts: restarted?.restarts };
  }

  onHealth({ latencies, records, processes }: ClusterHealth, nowMs: number): void {
    const { self } = this;
    this.expiresAtMs = nowMs + EXPIRY_MS;
    this.latencies = latencies;
    this.processes = processes;
    this.suspects = records
      .filter(isSuspect)
      .filter(({ nodeId, incarnation }) => nodeId !== self.nodeId || incarnation === self.incarnation);
    this.updateGauges();
    const excluded = this.exclusions.map(({ nodeId }) => nodeId);
    if (excluded.join() === this.excluded.join()) return;
    this.excluded = excluded;
    this.onExcludedChanged();
  }

  maybeExpire(nowMs: number): void {
    if (nowMs >= this.expiresAtMs) this.onHealth(NO_HEALTH, nowMs);
  }

  private updateGauges(): void {
    const { metrics } = this;
    metrics.removeGauges('peerLatency');
    for (const latency of this.latencies) {
      for (const { field, label } of LATENCIES) {
        const ms = latency[field];
        if (ms !== undefined) metrics.gauge('peerLatency', { peer: latency.nodeId, of: label }, () => ms / 1000);
      }
    }
    metrics.removeGauges('peerRestarts');
    for (const { nodeId: peer, restarts } of this.processes) metrics.gauge('peerRestarts', { peer }, () => restarts);
    metrics.removeGauges('peerSuspect');
    for (const { nodeId: peer, cause, decision } of this.suspects)
      metrics.gauge('peerSuspect', { peer, cause, decision }, () => 1);
    for (const { nodeId: peer } of this.latencies) {
      if (!this.suspects.some(({ nodeId }) => nodeId === peer))
        metrics.gauge('peerSuspect', { peer, cause: 'none', decision: 'none' }, () => 0);
    }
  }
}

function suspectReport(record: HealthRecord): SuspectReport {
  const { cause, decision, latencyMs, usualMs, incidents, probationRounds, goodRounds } = record;
  const [probationMs, goodMs] = [probationRounds * ROUND_MS, goodRounds * ROUND_MS];
  return { cause, decision, latencyMs, usualMs, incidents, probationMs, goodMs };
}
