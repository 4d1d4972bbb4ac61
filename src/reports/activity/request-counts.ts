/** The metrics of requests: how many a node is asked, by whichever door, how they end and how long they take. */
import { asDcacheError } from '../../base/errors.js';
import type { Counter, Histogram, Metrics } from '../../base/metrics.js';

interface SeriesOfRpc {
  readonly durations: Histogram;
  /** By OK or error code. */
  readonly answers: Map<string, Counter>;
}

/** Keeps the series that it counts in: finding one by its labels costs more than counting. */
export class RequestCounts {
  private readonly metrics: Metrics;
  private readonly byRpc = new Map<string, SeriesOfRpc>();

  constructor(metrics: Metrics) {
    this.metrics = metrics;
  }

  /** @param code of the table of errors, or OK. @param startedAtMs by performance.now(). @returns how long it took, in ms */
  onAnswered(rpc: string, code: string, startedAtMs: number): number {
    const series = this.byRpc.get(rpc) ?? this.open(rpc);
    let answers = series.answers.get(code);
    if (answers === undefined) {
      answers = this.metrics.counter('requests', { rpc, code });
      series.answers.set(code, answers);
    }
    answers.add();
    const ms = performance.now() - startedAtMs;
    series.durations.observe(ms / 1000);
    return ms;
  }

  /** Does the work and counts how it ended. Rejects with a DcacheError. */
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

  private open(rpc: string): SeriesOfRpc {
    const series = {
      durations: this.metrics.histogram('requestDuration', { rpc }),
      answers: new Map<string, Counter>(),
    };
    this.byRpc.set(rpc, series);
    return series;
  }
}
