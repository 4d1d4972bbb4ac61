/** Keeps the statistics of one Redis port, for INFO, LATENCY and the metrics. */
import type { Counter, Metrics } from '../../base/metrics.js';
import { bucketOf, LATENCY_BUCKETS, percentile } from '../../service/reports/activity/activity.js';
import type { Monitor } from './monitors.js';

const MAX_ERRORS = 128;

export class CommandStats {
  private readonly rows = new Map<string, Row>();
  /** The error counts by error prefix. */
  private readonly errors = new Map<string, number>();
  connections = 0;
  /** Client IDs are derived from `connections`, so a reset only records it here. */
  private connectionsAtReset = 0;
  rejectedConnections = 0;
  calls = 0;
  inputBytes = 0;
  outputBytes = 0;
  /** The clients that have sent MONITOR. */
  readonly monitors = new Set<Monitor>();
  private readonly metrics: Metrics;
  /** The second of the last call on the performance.now() clock, and the calls in it and in the one before. */
  private second = 0;
  private currentCalls = 0;
  private previousCalls = 0;

  constructor(metrics: Metrics) {
    this.metrics = metrics;
  }

  get connectionsSinceReset(): number {
    return this.connections - this.connectionsAtReset;
  }

  /** The number of calls in the last complete second. */
  get callsPerSecond(): number {
    this.advanceTo(performance.now());
    return this.previousCalls;
  }

  /** Records `count` commands that were executed together, of which `failures` have failed. Returns their duration in ms. */
  onDone(command: string, startedAtMs: number, failures: number, count = 1): number {
    const row = this.rowOf(command);
    const nowMs = performance.now();
    const ms = Math.max(0, nowMs - startedAtMs);
    const bucket = bucketOf(ms);
    this.advanceTo(nowMs);
    this.currentCalls += count;
    this.calls += count;
    row.calls += count;
    row.ms += count * ms;
    row.latencies[bucket] = (row.latencies[bucket] ?? 0) + count;
    row.callCounter.add(count);
    row.timeCounter.add((count * ms) / 1000);
    row.failed += failures;
    return ms;
  }

  /**
   * Counts an error by its first word. The number of distinct words is bounded, because scripts can invent their own.
   */
  onError(prefix: string): void {
    const count = this.errors.get(prefix) ?? 0;
    if (count > 0 || this.errors.size < MAX_ERRORS) this.errors.set(prefix, count + 1);
  }

  /** Returns the errorstats lines, with Redis's names and format. */
  errorLines(): Readonly<Record<string, string>> {
    const entries = [...this.errors].map(([prefix, count]) => [`errorstat_${prefix}`, `count=${count}`]);
    return Object.fromEntries(entries) as Record<string, string>;
  }

  /** Records a known command that was refused before it started. */
  onRejected(command: string): void {
    this.rowOf(command).rejected++;
  }

  reset(): void {
    this.connectionsAtReset = this.connections;
    this.rows.clear();
    this.errors.clear();
    this.calls = this.rejectedConnections = this.inputBytes = this.outputBytes = 0;
  }

  /** Returns the commandstats lines, with Redis's names and format. */
  lines(): Readonly<Record<string, string>> {
    const entries = [...this.rows].map(([command, { calls, ms, rejected, failed }]) => {
      const each = calls === 0 ? 0 : (1000 * ms) / calls;
      const times = `usec=${Math.round(1000 * ms)},usec_per_call=${each.toFixed(2)}`;
      return [`cmdstat_${command}`, `calls=${calls},${times},rejected_calls=${rejected},failed_calls=${failed}`];
    });
    return Object.fromEntries(entries) as Record<string, string>;
  }

  /** Returns the latency buckets (`bucketOf`) of each command that has been called. */
  histograms(): readonly (readonly [command: string, counts: readonly number[]])[] {
    return [...this.rows].flatMap(([command, { calls, latencies }]) =>
      calls === 0 ? [] : [[command, latencies] as const],
    );
  }

  /** Returns the latencystats lines, with Redis's names and format. */
  latencyLines(): Readonly<Record<string, string>> {
    const lineOf = (counts: readonly number[]): string =>
      [50, 99, 99.9].map((rank) => `p${rank}=${(1000 * (percentile(counts, rank / 100) ?? 0)).toFixed(3)}`).join(',');
    return Object.fromEntries(
      this.histograms().map(([command, counts]) => [`latency_percentiles_usec_${command}`, lineOf(counts)]),
    );
  }

  private advanceTo(nowMs: number): void {
    const second = Math.floor(nowMs / 1000);
    if (second === this.second) return;
    this.previousCalls = second === this.second + 1 ? this.currentCalls : 0;
    this.currentCalls = 0;
    this.second = second;
  }

  private rowOf(command: string): Row {
    let row = this.rows.get(command);
    if (row === undefined) {
      row = {
        calls: 0,
        ms: 0,
        rejected: 0,
        failed: 0,
        latencies: new Array<number>(LATENCY_BUCKETS).fill(0),
        callCounter: this.metrics.counter('redisCommands', { command }),
        timeCounter: this.metrics.counter('redisCommandTime', { command }),
      };
      this.rows.set(command, row);
    }
    return row;
  }
}

interface Row {
  calls: number;
  ms: number;
  rejected: number;
  failed: number;
  readonly latencies: number[];
  readonly callCounter: Counter;
  readonly timeCounter: Counter;
}
