/** Records the request metrics of a node across all listeners: count, outcome and duration. */
import { asDcacheError } from '../../../base/errors.js';
import type { Counter, Histogram, Metrics } from '../../../base/metrics.js';

interface RpcSeries {
  readonly durations: Histogram;
  /** The reply counters, keyed by OK or the error code. */
  readonly answers: Map<string, Counter>;
}

/** Caches the series that it updates, because looking one up by its labels costs more than counting. */
export class RequestCounts {
  private readonly metrics: Metrics;
  private readonly byRpc = new Map<string, RpcSeries>();

  constructor(metrics: Metrics) {
    this.metrics = metrics;
  }

  /**
   * @param code A code from the error table, or OK.
   * @param startedAtMs The start time on the performance.now() clock.
   * @param count The number of requests that were answered together.
   * @returns The request's duration in ms.
   */
  onAnswered(rpc: string, code: string, startedAtMs: number, count = 1): number {
    const series = this.byRpc.get(rpc) ?? this.open(rpc);
    let answers = series.answers.get(code);
    if (answers === undefined) {
      answers = this.metrics.counter('requests', { rpc, code });
      series.answers.set(code, answers);
    }
    answers.add(count);
    const ms = performance.now() - startedAtMs;
    for (let i = 0; i < count; i++) series.durations.observe(ms / 1000);
    return ms;
  }

  onRefusedWrite(): void {
    this.metrics.counter('refusedWrites', {}).add();
  }

  /** Runs `work` and records its outcome. Rejects with a DcacheError. */
  async run<Result>(rpc: string, work: () => Promise<Result>): Promise<Result> {
    const startedAtMs = performance.now();
    try {
      const result = await work();
      this.onAnswered(rpc, 'OK', startedAtMs);
      return result;
    } catch (error) {
      const failure = asDcacheError(error);
      this.onAnswered(rpc, failure.code, startedAtMs);
      throw failure;
    }
  }

  private open(rpc: string): RpcSeries {
    const series = {
      durations: this.metrics.histogram('requestDuration', { rpc }),
      answers: new Map<string, Counter>(),
    };
    this.byRpc.set(rpc, series);
    return series;
  }
}
