/** Plots the throughput of one run over time, with its faults and its longest stall. */
import { amount } from '../../../base/amounts.js';
import type { FaultRecord, RunReport, TimelineWindow } from '../run-report.js';
import type { LineChart } from './chart.js';
import type { Figure } from './figure.js';
import { runName, seconds, type LabelledRun } from './labelled.js';

const FAILED_SERIES = 1;
/** The largest readable number of table rows. Longer runs are aggregated to this many. */
const MAX_ROWS = 60;

export function throughputFigure(run: LabelledRun): Figure {
  const { report } = run;
  const hasFailures = report.timeline.some(({ failed }) => failed > 0);
  const stall =
    `The longest stall was ${amount(report.longestStallMs)} ms, starting at ` +
    `${seconds(report.longestStallAtMs)} (shaded).`;
  const rows = aggregateRows(report);
  // Rows are matched by the displayed time, so an event at 5.96 s is looked up at 6.0 s.
  const rowOf = ({ atMs }: FaultRecord): Row | undefined =>
    rows.findLast((row) => row.atMs <= Math.round(atMs / 100) * 100);
  const faults = report.faults.map(
    ({ type, nodes, atMs }, i) => `${i + 1} is ${type} ${nodes.join('-')} at ${seconds(atMs)}`,
  );
  return {
    id: `throughput${run.letter}`,
    title: `Throughput over time, ${runName(run)}`,
    summary:
      `${amount(report.total.perSecond)} ops/s overall. ` +
      `${stall}${faults.length === 0 ? ' No faults were injected.' : ` Faults: ${faults.join('; ')}.`}`,
    legend: [
      { label: 'completed ops/s', style: { type: 'line', series: 0 } },
      ...(hasFailures ? [{ label: 'failed ops/s', style: { type: 'line', series: FAILED_SERIES } } as const] : []),
    ],
    chart: chartOf(report, hasFailures),
    table: {
      head: ['from', 'completed ops/s', 'failed', 'p50 ms', 'p99 ms', 'max ms', 'faults'],
      rows: rows.map((window) => [
        seconds(window.atMs),
        amount((window.answered / window.lengthMs) * 1000),
        amount(window.failed),
        ...(window.p50Ms === undefined ? ['', ''] : [amount(window.p50Ms), amount(window.p99Ms ?? 0)]),
        amount(window.maxMs),
        report.faults
          .filter((fault) => rowOf(fault) === window)
          .map(({ type, nodes }) => `${type} ${nodes.join('-')}`)
          .join(', '),
      ]),
    },
  };
}

function chartOf(report: RunReport, hasFailures: boolean): LineChart {
  const windows = report.timeline.map((window) => ({ ...window, lengthMs: lengthOf(report, window) }));
  /** Draws one step per window, because there is no data within a window. */
  const steps = (countOf: (window: TimelineWindow) => number): (readonly [number, number])[] =>
    windows.flatMap((window) => {
      const { atMs, lengthMs } = window;
      const rate = lengthMs > 0 ? (countOf(window) / lengthMs) * 1000 : 0;
      return [[atMs / 1000, rate] as const, [(atMs + lengthMs) / 1000, rate] as const];
    });
  const failed = { label: 'failed', series: FAILED_SERIES, points: steps((window) => window.failed) };
  const from = report.longestStallAtMs / 1000;
  return {
    type: 'lines',
    x: { unit: 'seconds since the measurement began', scale: 'linear', max: report.durationMs / 1000 },
    y: { unit: 'ops/s', scale: 'linear' },
    lines: [
      { label: 'answered', series: 0, points: steps(({ answered }) => answered) },
      ...(hasFailures ? [failed] : []),
    ],
    shaded: { from, to: from + report.longestStallMs / 1000 },
    markers: report.faults.map(({ atMs }, i) => ({ at: atMs / 1000, label: String(i + 1) })),
  };
}

interface Row {
  readonly atMs: number;
  readonly lengthMs: number;
  readonly answered: number;
  readonly failed: number;
  readonly maxMs: number;
  /** Percentiles cannot be summed. */
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
}

function aggregateRows(report: RunReport): Row[] {
  const perRow = Math.max(1, Math.ceil(report.timeline.length / MAX_ROWS));
  const rows: Row[] = [];
  for (let i = 0; i < report.timeline.length; i += perRow) {
    const windows = report.timeline.slice(i, i + perRow);
    const [first] = windows;
    if (first === undefined) continue;
    rows.push({
      atMs: first.atMs,
      lengthMs: Math.max(1, sum(windows.map((window) => lengthOf(report, window)))),
      answered: sum(windows.map(({ answered }) => answered)),
      failed: sum(windows.map(({ failed }) => failed)),
      maxMs: Math.max(...windows.map(({ maxMs }) => maxMs)),
      p50Ms: perRow === 1 ? first.p50Ms : undefined,
      p99Ms: perRow === 1 ? first.p99Ms : undefined,
    });
  }
  return rows;
}

/** Returns the length of a window. The last window may be shorter than the others. */
function lengthOf({ windowMs, durationMs }: RunReport, { atMs }: TimelineWindow): number {
  return Math.max(0, Math.min(windowMs, durationMs - atMs));
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
