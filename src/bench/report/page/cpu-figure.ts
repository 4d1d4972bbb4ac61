/** Plots the CPU time per operation of all nodes together and of the load generator. */
import { amount } from '../../../base/amounts.js';
import type { RunReport } from '../run-report.js';
import { stacked, type RowChart } from './chart.js';
import type { Figure } from './figure.js';
import { runName, shortName, type LabelledRun } from './labelled.js';

const NODES_SERIES = 0;
const DRIVER_SERIES = 4;

export interface CpuPerOperation {
  /** CPU time in microseconds, or null if unknown because the nodes are on other machines or there were no replies. */
  readonly nodes: number | null;
  readonly driver: number | null;
}

export function cpuFigure(runs: readonly LabelledRun[]): Figure {
  const figures = runs.map((run) => ({ run, cpu: cpuPerOperation(run.report) }));
  return {
    id: 'cpu',
    title: 'CPU time per operation',
    summary:
      `${figures.map(({ run, cpu }) => `${run.letter}: ${formatMicros(cpu.nodes)} µs in the nodes, ${formatMicros(cpu.driver)} µs in the client.`).join(' ')} ` +
      'Idle nodes also use CPU time, which weighs more at low request rates.',
    legend: [
      { label: 'all nodes together', style: { type: 'bar', series: NODES_SERIES } },
      { label: 'the client that sent the requests', style: { type: 'bar', series: DRIVER_SERIES } },
    ],
    chart: chartOf(figures),
    table: {
      head: ['µs per operation', 'all nodes', 'client', 'ops/s'],
      rows: figures.map(({ run, cpu }) => [
        runName(run),
        formatMicros(cpu.nodes),
        formatMicros(cpu.driver),
        amount(run.report.total.perSecond),
      ]),
    },
  };
}

/** Divides the time-weighted mean number of busy cores by the throughput in ops/s. */
export function cpuPerOperation({
  nodes,
  driver,
  total,
}: Pick<RunReport, 'nodes' | 'driver' | 'total'>): CpuPerOperation {
  const each = nodes.map(({ samples }) => meanBusyCores(samples)).filter((busy) => busy !== null);
  const of = (busy: number | null): number | null =>
    busy === null || total.perSecond === 0 ? null : (busy / total.perSecond) * 1e6;
  return {
    nodes: of(each.length === 0 ? null : each.reduce((sum, busy) => sum + busy, 0)),
    driver: of(meanBusyCores(driver.samples)),
  };
}

/**
 * Returns the mean number of busy cores, or null if no sample has a value. A sample without a value, from a node that
 * is down, counts as zero.
 */
function meanBusyCores(samples: readonly { readonly atMs: number; readonly cpus: number | null }[]): number | null {
  const measured = samples.filter(({ atMs }) => atMs >= 0);
  const [first] = measured;
  const lengthMs = (measured.at(-1)?.atMs ?? 0) - (first?.atMs ?? 0);
  if (lengthMs <= 0 || measured.every(({ cpus }) => cpus === null)) return null;
  let busyMs = 0;
  measured.forEach(({ atMs, cpus }, i) => {
    const before = measured[i - 1];
    if (before !== undefined) busyMs += (cpus ?? 0) * (atMs - before.atMs);
  });
  return busyMs / lengthMs;
}

function chartOf(figures: readonly { readonly run: LabelledRun; readonly cpu: CpuPerOperation }[]): RowChart {
  return {
    type: 'rows',
    unit: 'µs per operation',
    names: figures.map(({ run }) => shortName(run)),
    most: Math.max(...figures.map(({ cpu }) => (cpu.nodes ?? 0) + (cpu.driver ?? 0))),
    bars: figures.flatMap(({ cpu }, row) =>
      stacked(row, [
        { series: NODES_SERIES, length: cpu.nodes ?? 0 },
        { series: DRIVER_SERIES, length: cpu.driver ?? 0 },
      ]),
    ),
    marks: [],
  };
}

function formatMicros(microseconds: number | null): string {
  return microseconds === null ? 'unknown' : amount(microseconds);
}
