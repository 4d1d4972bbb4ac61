/** Plots request latency from the median to the maximum. */
import { amount } from '../../../base/amounts.js';
import type { LatencySummary } from '../run-report.js';
import type { LineChart } from './chart.js';
import type { Figure } from './figure.js';
import { runName, type LabelledRun } from './labelled.js';

const MAX_NINES = 5;
/** The resolution of the histograms. */
const MIN_MS = 0.001;

export function latencyFigure(runs: readonly LabelledRun[]): Figure {
  const open = runs.filter(({ report }) => report.load.type === 'open').map(({ letter }) => letter);
  const corrected =
    open.length === 0
      ? 'Closed loop: clients wait while the cluster stalls, so the latencies understate stalls.'
      : `Latencies of ${open.join(', ')} are measured from each request's scheduled time.`;
  return {
    id: 'latency',
    title: 'Latency',
    summary: `99% of the requests completed within the latency shown at 99. ${corrected} ${runs.map(sentence).join(' ')}`,
    legend: runs.map((run) => ({ label: runName(run), style: { type: 'line', series: run.series } })),
    chart: chartOf(runs),
    table: {
      head: ['ms', 'mean', 'p50', 'p90', 'p99', 'p99.9', 'longest', 'requests', 'failed'],
      rows: runs.flatMap((run) => {
        const { total, byOperation } = run.report;
        const kinds = Object.entries(byOperation);
        return [
          [runName(run), total] as const,
          ...(kinds.length > 1 ? kinds.map(([type, figures]) => [`${run.letter}, ${type}`, figures] as const) : []),
        ].map(([name, { latency, failed }]) => [
          name,
          ...[latency.meanMs, latency.p50Ms, latency.p90Ms, latency.p99Ms, latency.p999Ms, latency.maxMs].map(amount),
          amount(latency.count),
          amount(Object.values(failed).reduce((sum, count) => sum + count, 0)),
        ]);
      }),
    },
  };
}

function sentence({ letter, report }: LabelledRun): string {
  const { p50Ms, p99Ms, maxMs } = report.total.latency;
  return `${letter}: p50 ${amount(p50Ms)} ms, p99 ${amount(p99Ms)} ms, max ${amount(maxMs)} ms.`;
}

function chartOf(runs: readonly LabelledRun[]): LineChart {
  const count = Math.max(10, ...runs.map(({ report }) => report.total.latency.count));
  return {
    type: 'lines',
    x: {
      unit: 'percentile of the requests',
      scale: 'percentiles',
      max: Math.min(MAX_NINES, Math.max(1, Math.floor(Math.log10(count)))),
    },
    y: { unit: 'ms', scale: 'log' },
    lines: runs.map((run) => {
      return { label: run.letter, series: run.series, points: pointsOf(run.report.total.latency) };
    }),
  };
}

/** Returns the percentiles that the request count is large enough to support, and the maximum. */
function pointsOf({ curve, count }: LatencySummary): [percentile: number, ms: number][] {
  return curve
    .filter(([percentile]) => percentile === 100 || count * (1 - percentile / 100) >= 1)
    .map(([percentile, ms]) => [percentile, Math.max(MIN_MS, ms)]);
}
