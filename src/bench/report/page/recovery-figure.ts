/** Plots the faults injected into each node during one run, and how long full recovery took. */
import { assertNever } from '../../../base/assert.js';
import type { FaultRecord, RunReport } from '../run-report.js';
import type { RowChart } from './chart.js';
import type { Figure, LegendItem } from './figure.js';
import { runName, seconds, type LabelledRun } from './labelled.js';

/** An interval during which a node was not healthy. */
export interface Spell {
  readonly type: SpellType;
  readonly nodeId: string;
  readonly fromMs: number;
  /** The end of the interval, or null if it outlasted the run. */
  readonly toMs: number | null;
}

type SpellType = keyof typeof SPELLS;

const SPELLS = {
  down: { series: 1, meaning: 'killed, not yet restarted' },
  refilling: { series: 0, meaning: 'restarted, until fully redundant' },
  paused: { series: 4, meaning: 'paused' },
  cut: { series: 3, meaning: 'partitioned from one other node' },
} as const;
const SPELL_TYPES = ['down', 'refilling', 'paused', 'cut'] as const;

export function recoveryFigure(run: LabelledRun): Figure {
  const { report } = run;
  const spells = spellsOf(report);
  const recoveries = report.recoveries.map(({ nodeId, restartedAtMs, wholeAtMs }) =>
    wholeAtMs === null
      ? `${nodeId} had not finished its resync when the run ended.`
      : `${nodeId} was restarted at ${seconds(restartedAtMs)}, and ${seconds(wholeAtMs - restartedAtMs)} later ` +
        'the cluster was fully redundant again.',
  );
  const shown = SPELL_TYPES.filter((type) => spells.some((spell) => spell.type === type));
  return {
    id: `recovery${run.letter}`,
    title: `Faults and recovery, ${runName(run)}`,
    summary: recoveries.length === 0 ? 'No node was killed and restarted in this run.' : recoveries.join(' '),
    legend: shown.map((type): LegendItem => {
      const { series, meaning } = SPELLS[type];
      return { label: meaning, style: { type: 'bar', series } };
    }),
    chart: chartOf(report, spells),
    table: {
      head: ['node', 'what', 'from', 'to', 'for'],
      rows: spells.map(({ type, nodeId, fromMs, toMs }) => [
        nodeId,
        SPELLS[type].meaning,
        seconds(fromMs),
        toMs === null ? 'still ongoing at the end' : seconds(toMs),
        toMs === null ? '' : seconds(toMs - fromMs),
      ]),
    },
  };
}

function chartOf(report: RunReport, spells: readonly Spell[]): RowChart {
  const names = [...new Set([...report.nodes, ...spells].map(({ nodeId }) => nodeId))];
  return {
    type: 'rows',
    unit: 'seconds since the measurement began',
    names,
    most: report.durationMs / 1000,
    bars: spells.map(({ type, nodeId, fromMs, toMs }) => ({
      row: names.indexOf(nodeId),
      from: fromMs / 1000,
      to: (toMs ?? report.durationMs) / 1000,
      series: SPELLS[type].series,
    })),
    marks: [],
  };
}

/** Converts fault and recovery events into intervals. */
export function spellsOf({ faults, recoveries }: Pick<RunReport, 'faults' | 'recoveries'>): Spell[] {
  const refilling = recoveries.map(({ nodeId, restartedAtMs, wholeAtMs }): Spell => ({
    type: 'refilling',
    nodeId,
    fromMs: restartedAtMs,
    toMs: wholeAtMs,
  }));
  const others = faults.flatMap((fault, i): Spell[] => {
    const kind = beginningOf(fault.type);
    if (kind === undefined) return [];
    const end = faults
      .slice(i + 1)
      .find((later) => later.type === kind.endsWith && later.nodes.join() === fault.nodes.join());
    return fault.nodes.map((nodeId) => ({
      type: kind.spell,
      nodeId,
      fromMs: fault.atMs,
      toMs: end?.atMs ?? null,
    }));
  });
  return [...others, ...refilling].sort((a, b) => a.fromMs - b.fromMs);
}

/** Returns the kind of interval that a fault begins, or undefined for an event that ends an interval. */
function beginningOf(
  type: FaultRecord['type'],
): { readonly spell: SpellType; readonly endsWith: FaultRecord['type'] } | undefined {
  switch (type) {
    case 'kill':
      return { spell: 'down', endsWith: 'restart' };
    case 'pause':
      return { spell: 'paused', endsWith: 'resume' };
    case 'cut':
      return { spell: 'cut', endsWith: 'mend' };
    case 'restart':
    case 'resume':
    case 'mend':
      return undefined;
    default:
      return assertNever(type);
  }
}
