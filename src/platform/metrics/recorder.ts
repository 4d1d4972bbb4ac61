/**
 * Stores one node's metrics as plain numbers, so that counting costs one addition. exposition.ts renders them. Each
 * node in a process has its own recorder.
 */
import { assert } from '../../base/assert.js';
import {
  METRIC_NAMES,
  METRICS,
  type Counter,
  type CounterName,
  type GaugeName,
  type Histogram,
  type HistogramName,
  type LabelsOf,
  type MetricName,
  type MetricRow,
  type Metrics,
} from '../../base/metrics.js';

export type Labels = Readonly<Record<string, string>>;

export class RecordedCounter implements Counter {
  total = 0;

  add(amount = 1): void {
    assert(amount >= 0, 'a counter never decreases');
    this.total += amount;
  }
}

export class RecordedHistogram implements Histogram {
  /** counts[i] counts the values in (bounds[i-1], bounds[i]]. The last element counts those above every bound. */
  readonly counts: number[];
  readonly bounds: readonly number[];
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    let bucket = 0;
    while (bucket < this.bounds.length && value > this.bounds[bucket]!) bucket++;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
    this.sum += value;
  }
}

/** One time series of a metric: its labels and its value. */
interface Series<T> {
  readonly labels: Labels;
  readonly value: T;
}

/** The series of all metrics of one type, indexed by name and labels. */
class SeriesTable<T> {
  private readonly byMetric = new Map<MetricName, Map<string, Series<T>>>();

  get(name: MetricName, labels: Labels): T | undefined {
    return this.byMetric.get(name)?.get(seriesId(name, labels))?.value;
  }

  /** Replaces any series with the same labels. */
  set(name: MetricName, labels: Labels, value: T): T {
    let series = this.byMetric.get(name);
    if (series === undefined) {
      series = new Map<string, Series<T>>();
      this.byMetric.set(name, series);
    }
    series.set(seriesId(name, labels), { labels, value });
    return value;
  }

  delete(name: MetricName): void {
    this.byMetric.delete(name);
  }

  of(name: MetricName): readonly Series<T>[] {
    return [...(this.byMetric.get(name)?.values() ?? [])];
  }
}

/** Joins the label values in the metric table's order, regardless of the order in which the caller wrote them. */
function seriesId(name: MetricName, labels: Labels): string {
  return METRICS[name].labels.map((label) => labels[label]).join('\n');
}

export class MetricsRecorder implements Metrics {
  private readonly counters = new SeriesTable<RecordedCounter>();
  private readonly histograms = new SeriesTable<RecordedHistogram>();
  private readonly gauges = new SeriesTable<() => number>();

  /**
   * Initialises counters to 0. Prometheus cannot tell a counter that appears with its first event from an old one, so
   * no alert would see that event.
   */
  constructor() {
    for (const name of METRIC_NAMES) {
      const row: MetricRow = METRICS[name];
      const [label, ...others] = row.labels;
      if (row.type !== 'counter' || others.length > 0) continue;
      const known = label === undefined ? [{}] : (row.values ?? []).map((value) => ({ [label]: value }));
      for (const labels of known) this.counters.set(name, labels, new RecordedCounter());
    }
  }

  counter<N extends CounterName>(name: N, labels: LabelsOf<N>): Counter {
    return this.counters.get(name, labels) ?? this.counters.set(name, labels, new RecordedCounter());
  }

  histogram<N extends HistogramName>(name: N, labels: LabelsOf<N>): Histogram {
    return (
      this.histograms.get(name, labels) ??
      this.histograms.set(name, labels, new RecordedHistogram(METRICS[name].buckets))
    );
  }

  gauge<N extends GaugeName>(name: N, labels: LabelsOf<N>, read: () => number): void {
    this.gauges.set(name, labels, read);
  }

  removeGauges(name: GaugeName): void {
    this.gauges.delete(name);
  }

  countersOf(name: MetricName): readonly Series<RecordedCounter>[] {
    return this.counters.of(name);
  }

  histogramsOf(name: MetricName): readonly Series<RecordedHistogram>[] {
    return this.histograms.of(name);
  }

  gaugesOf(name: MetricName): readonly Series<() => number>[] {
    return this.gauges.of(name);
  }
}
