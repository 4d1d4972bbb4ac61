/** Plots the faults injected into each node during one run, and how long full recovery took. */
import { assertNever } from '../../../base/assert.js';
import type { FaultRecord, RunReport } from '../run-report.js';
import type { RowChart } from './chart.js';
import type { Figure, LegendItem } from './figure.js';
import { runName, seconds, type LabelledRun } from './labelled.js';

/** An interval during which a node was not healthy. */
export interface Outage {
  readonly type: OutageType;
  readonly nodeId: string;
  readonly fromMs: number;
  /** The end of the interval, or null if it outlasted the run. */
  readonly toMs: number | null;
}

type OutageType = keyof typeof OUTAGES;

const OUTAGES = {
  down: { series: 1, meaning: 'killed, not yet restarted' },
  refilling: { series: 0, meaning: 'restarted, until fully redundant' },
  paused: { series: 4, meaning: 'paused' },
  cut: { series: 3, meaning: 'partitioned from one other node' },
} as const;
const OUTAGE_TYPES = ['down', 'refilling', 'paused', 'cut'] as const;

export function recoveryFigure(run: LabelledRun): Figure {
  const { report } = run;
  const outages = outagesOf(report);
  const recoveries = report.recoveries.map(({ nodeId, restartedAtMs, wholeAtMs }) =>
    wholeAtMs === null
      ? `${nodeId} had not finished its resync when the run ended.`
      : `${nodeId} was restarted at ${seconds(restartedAtMs)}, and ${seconds(wholeAtMs - restartedAtMs)} later ` +
        'the cluster was fully redundant again.',
  );
  const shown = OUTAGE_TYPES.filter((type) => outages.some((outage) => outage.type === type));
  return {
    id: `recovery${run.letter}`,
    title: `Faults and recovery, ${runName(run)}`,
    summary: recoveries.length === 0 ? 'No node was killed and restarted in this run.' : recoveries.join(' '),
    legend: shown.map((type): LegendItem => {
      const { series, meaning } = OUTAGES[type];
      return { label: meaning, style: { type: 'bar', series } };
    }),
    chart: chartOf(report, outages),
    table: {
      head: ['node', 'what', 'from', 'to', 'for'],
      rows: outages.map(({ type, nodeId, fromMs, toMs }) => [
        nodeId,
        OUTAGES[type].meaning,
        seconds(fromMs),
        toMs === null ? 'still ongoing at the end' : seconds(toMs),
        toMs === null ? '' : seconds(toMs - fromMs),
      ]),
    },
  };
}

function chartOf(report: RunReport, outages: readonly Outage[]): RowChart {
  const names = [...new Set([...report.nodes, ...outages].map(({ nodeId }) => nodeId))];
  return {
    type: 'rows',
    unit: 'seconds since the measurement began',
    names,
    most: report.durationMs / 1000,
    bars: outages.map(({ type, nodeId, fromMs, toMs }) => ({
      row: names.indexOf(nodeId),
      from: fromMs / 1000,
      to: (toMs ?? report.durationMs) / 1000,
      series: OUTAGES[type].series,
    })),
    marks: [],
  };
}

/** Converts fault and recovery events into intervals. */
export function outagesOf({ faults, recoveries }: Pick<RunReport, 'faults' | 'recoveries'>): Outage[] {
  const resyncing = recoveries.map(({ nodeId, restartedAtMs, wholeAtMs }): Outage => ({
    type: 'refilling',
    nodeId,
    fromMs: restartedAtMs,
    toMs: wholeAtMs,
  }));
  const others = faults.flatMap((fault, i): Outage[] => {
    const kind = outageStartedBy(fault.type);
    if (kind === undefined) return [];
    const end = faults
      .slice(i + 1)
      .find((later) => later.type === kind.endsWith && later.nodes.join() === fault.nodes.join());
    return fault.nodes.map((nodeId) => ({
      type: kind.outage,
      nodeId,
      fromMs: fault.atMs,
      toMs: end?.atMs ?? null,
    }));
  });
  return [...others, ...resyncing].sort((a, b) => a.fromMs - b.fromMs);
}

/** Returns the kind of interval that a fault begins, or undefined for an event that ends an interval. */
function outageStartedBy(
  type: FaultRecord['type'],
): { readonly outage: OutageType; readonly endsWith: FaultRecord['type'] } | undefined {
  switch (type) {
    case 'kill':
      return { outage: 'down', endsWith: 'restart' };
    case 'pause':
      return { outage: 'paused', endsWith: 'resume' };
    case 'cut':
      return { outage: 'cut', endsWith: 'mend' };
    case 'restart':
    case 'resume':
    case 'mend':
      return undefined;
    default:
      return assertNever(type);
  }
}
