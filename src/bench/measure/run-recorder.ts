/** Records the outcomes of a run's requests, by operation type and over time. */
import type { OperationStats, TimelineWindow } from '../report/run-report.js';
import type { OperationType } from '../workload/workloads.js';
import { Latencies } from './latencies.js';

interface Tally {
  readonly latencies: Latencies;
  answeredInTime: number;
  missing: number;
  readonly failed: Map<string, number>;
}

/** The start and duration of the measured phase, on the `performance` clock. */
export interface MeasuredPhase {
  readonly beginsAtMs: number;
  readonly durationMs: number;
  readonly windowMs: number;
}

export interface RunningStats {
  readonly answered: number;
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export class RunRecorder {
  private readonly part: MeasuredPhase;
  private readonly tallies = new Map<OperationType, Tally>();
  private readonly windows: TimelineWindow[] = [];
  /** The latencies of the open window, which follows those in `windows`. */
  private readonly windowLatencies = new Latencies();
  private windowFailed = 0;
  private lastAnswerMs: number;
  /** The longest stall so far: its length, and the time of the reply that preceded it on the `performance` clock. */
  private stallMs = 0;
  private stallFromMs: number;

  constructor(part: MeasuredPhase) {
    this.part = part;
    this.lastAnswerMs = part.beginsAtMs;
    this.stallFromMs = part.beginsAtMs;
  }

  /** Records the reply to a request that was due at `dueMs`. Requests that were due during the warm-up do not count. */
  answered(type: OperationType, dueMs: number, nowMs: number, missing: number): void {
    if (dueMs < this.part.beginsAtMs) return;
    this.advance(nowMs);
    const tally = this.tallyOf(type);
    const latencyMs = nowMs - dueMs;
    tally.latencies.record(latencyMs);
    tally.missing += missing;
    if (nowMs > this.endsAtMs) return;
    tally.answeredInTime++;
    this.windowLatencies.record(latencyMs);
    this.recordStall(nowMs);
  }

  failed(type: OperationType, dueMs: number, nowMs: number, code: string): void {
    if (dueMs < this.part.beginsAtMs) return;
    this.advance(nowMs);
    const { failed } = this.tallyOf(type);
    failed.set(code, (failed.get(code) ?? 0) + 1);
    if (nowMs <= this.endsAtMs) this.windowFailed++;
  }

  /** Returns the figures of the last completed window for the progress line, or undefined if there is none yet. */
  newest(nowMs: number): RunningStats | undefined {
    this.advance(nowMs);
    return this.windows.at(-1);
  }

  /** Returns the results. Call it after the last request has completed. */
  figures(): {
    total: OperationStats;
    byOperation: Partial<Record<OperationType, OperationStats>>;
    timeline: readonly TimelineWindow[];
    longestStallMs: number;
    longestStallAtMs: number;
  } {
    this.advance(this.endsAtMs);
    this.recordStall(this.endsAtMs);
    const byOperation: Partial<Record<OperationType, OperationStats>> = {};
    const all: Tally = newTally();
    for (const [type, tally] of this.tallies) {
      byOperation[type] = this.statsOf(tally);
      all.latencies.add(tally.latencies);
      all.answeredInTime += tally.answeredInTime;
      all.missing += tally.missing;
      for (const [code, count] of tally.failed) all.failed.set(code, (all.failed.get(code) ?? 0) + count);
    }
    return {
      total: this.statsOf(all),
      byOperation,
      timeline: this.windows,
      longestStallMs: this.stallMs,
      longestStallAtMs: this.stallFromMs - this.part.beginsAtMs,
    };
  }

  private get endsAtMs(): number {
    return this.part.beginsAtMs + this.part.durationMs;
  }

  private tallyOf(type: OperationType): Tally {
    const known = this.tallies.get(type);
    if (known !== undefined) return known;
    const tally = newTally();
    this.tallies.set(type, tally);
    return tally;
  }

  private recordStall(nowMs: number): void {
    if (nowMs - this.lastAnswerMs > this.stallMs) {
      this.stallMs = nowMs - this.lastAnswerMs;
      this.stallFromMs = this.lastAnswerMs;
    }
    this.lastAnswerMs = nowMs;
  }

  /** Closes the windows that have elapsed. */
  private advance(nowMs: number): void {
    const { beginsAtMs, durationMs, windowMs } = this.part;
    const count = Math.ceil(durationMs / windowMs);
    while (this.windows.length < count) {
      const index = this.windows.length;
      if (nowMs < beginsAtMs + Math.min(durationMs, (index + 1) * windowMs)) return;
      const { windowLatencies: latencies } = this;
      this.windows.push({
        atMs: index * windowMs,
        answered: latencies.count,
        failed: this.windowFailed,
        p50Ms: latencies.at(50),
        p99Ms: latencies.at(99),
        maxMs: latencies.at(100),
      });
      latencies.clear();
      this.windowFailed = 0;
    }
  }

  private statsOf({ latencies, answeredInTime, missing, failed }: Tally): OperationStats {
    return {
      answered: latencies.count,
      perSecond: (answeredInTime / this.part.durationMs) * 1000,
      missing,
      failed: Object.fromEntries(failed),
      latency: latencies.summary(),
    };
  }
}

function newTally(): Tally {
  return { latencies: new Latencies(), answeredInTime: 0, missing: 0, failed: new Map() };
}
