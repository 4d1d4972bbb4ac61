/** Records latencies in an HDR histogram that ranges from microseconds to ten minutes with three significant digits. */
import { build, type Histogram } from 'hdr-histogram-js';
import type { LatencySummary } from '../report/run-report.js';

const MAX_LATENCY_US = 600_000_000;
/** The percentiles of a latency curve: the customary ones, spaced more densely towards the tail. */
const CURVE = [0, 10, 20, 30, 40, 50, 60, 70, 75, 80, 85, 90, 95, 97.5, 99, 99.5, 99.9, 99.95, 99.99, 99.999, 100];

export class Latencies {
  private readonly histogram: Histogram = build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: MAX_LATENCY_US,
    numberOfSignificantValueDigits: 3,
  });

  record(ms: number): void {
    this.histogram.recordValue(Math.min(MAX_LATENCY_US, Math.max(1, Math.round(ms * 1000))));
  }

  get count(): number {
    return this.histogram.totalCount;
  }

  /**
   * Returns the latency at a percentile in ms, or 0 if nothing was recorded.
   * @param percentile 0..100
   */
  at(percentile: number): number {
    return this.count === 0 ? 0 : this.histogram.getValueAtPercentile(percentile) / 1000;
  }

  summary(): LatencySummary {
    const { count } = this;
    return {
      count,
      meanMs: count === 0 ? 0 : this.histogram.mean / 1000,
      p50Ms: this.at(50),
      p90Ms: this.at(90),
      p99Ms: this.at(99),
      p999Ms: this.at(99.9),
      maxMs: this.at(100),
      curve: count === 0 ? [] : CURVE.map((percentile) => [percentile, this.at(percentile)] as const),
    };
  }

  add(other: Latencies): void {
    this.histogram.add(other.histogram);
  }

  clear(): void {
    this.histogram.reset();
  }
}
