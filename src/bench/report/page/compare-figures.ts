/**
 * Renders a comparison of systems: medians with their spread, memory next to the failures tolerated, and ratios where
 * the rounds support them.
 */
import { amount } from '../../../base/amounts.js';
import { spreadOf } from '../../measure/statistics.js';
import type { ComparedRound, ComparedSystem, CompareReport } from '../compare-report.js';
import { RATIO_COLUMNS, ratioRows, RESIDENT_COLUMNS, residentRows } from '../ratios.js';
import { stacked, type RowChart } from './chart.js';
import { renderFigure, renderTable, type Figure } from './figure.js';
import type { LabelledComparison } from './labelled.js';
import { markup, type Markup } from './markup.js';

/** @param figures The figures of the comparison. */
export function renderComparison(comparison: LabelledComparison, figures: readonly Figure[]): Markup {
  const { letter, report } = comparison;
  const { workload, clients, systems, roundMs, warmUpMs, rule } = report;
  const rounds = systems[0]?.rounds.length ?? 0;
  const reference = systems[0]?.name ?? '';
  return markup`<section><h2>${letter}: systems compared, ${workload.name}</h2>
<p>${amount(workload.keys)} keys, values of ${amount(workload.valueBytes)} bytes, ${clients} clients, closed loop; ${rounds} rounds of ${roundMs / 1000} s each, taking turns, after ${warmUpMs / 1000} s of warm-up.</p>
<h3>${reference} to the others</h3>
<p>Ratios of medians: above 1, ${reference} has more. ${rule} Memory is compared only with what tolerates as many failures.</p>
${renderTable({ head: [`${reference} :`, ...RATIO_COLUMNS], rows: ratioRows(report) }, `Ratios, ${letter}`)}
${hasResident(report) ? renderResident(comparison) : undefined}
<div class="grid">${figures.map(renderFigure)}</div></section>
`;
}

/** Reports of earlier releases have no resident memory after the rounds. */
function hasResident({ systems }: CompareReport): boolean {
  return systems.some(({ memoryAfter }) => memoryAfter !== undefined);
}

function renderResident({ letter, report }: LabelledComparison): Markup {
  return markup`<p>This is the memory after the rounds. The ratio is the first system's resident memory divided by that of the row.</p>
${renderTable({ head: ['system', ...RESIDENT_COLUMNS], rows: residentRows(report) }, `Resident memory, ${letter}`)}`;
}

export function comparisonFigures({ letter, report }: LabelledComparison): Figure[] {
  return [
    memoryFigure(letter, report),
    ...(hasResident(report) ? [residentFigure(letter, report)] : []),
    spreadFigure(letter, report, 'throughput', 'Throughput', 'ops/s', ({ perSecond }) => perSecond),
    spreadFigure(letter, report, 'p50', 'Median latency', 'ms', ({ p50Ms }) => p50Ms),
    spreadFigure(letter, report, 'p99', 'p99 latency', 'ms', ({ p99Ms }) => p99Ms),
    spreadFigure(
      letter,
      report,
      'cpu',
      'CPU time per operation, servers only',
      'µs',
      ({ cpuMicrosPerOperation }) => cpuMicrosPerOperation,
    ),
  ];
}

function memoryFigure(letter: string, { systems }: CompareReport): Figure {
  const tolerance = ({ tolerates }: ComparedSystem): string => (tolerates === 0 ? 'none' : String(tolerates));
  return {
    id: `bytes${letter}`,
    title: 'Memory per entry',
    summary: `All processes together, by each system's own accounting. How many failures each tolerates is in brackets.`,
    chart: rowsOf(
      systems.map((system) => `${system.name} (${tolerance(system)})`),
      'bytes per entry',
      systems.flatMap(({ bytesPerEntry }, row) => stacked(row, [{ series: 0, length: bytesPerEntry }])),
    ),
    table: {
      head: ['system', 'tolerates', 'processes', 'bytes per entry', 'resident growth'],
      rows: systems.map((system) => [
        system.name,
        tolerance(system),
        system.processes,
        amount(system.bytesPerEntry),
        amount(system.residentGrowthPerEntry),
      ]),
    },
  };
}

function residentFigure(letter: string, { systems }: CompareReport): Figure {
  const mebibytes = (bytes: number | null | undefined): number[] =>
    typeof bytes === 'number' ? [bytes / 2 ** 20] : [];
  const bars = systems.flatMap(({ memoryAfter }, row) =>
    mebibytes(memoryAfter?.residentBytes).flatMap((length) => stacked(row, [{ series: 0, length }])),
  );
  const marks = systems.flatMap(({ memoryAfter }, row) =>
    mebibytes(memoryAfter?.heldBytes).map((at) => ({ row, at, style: 'floor' }) as const),
  );
  return {
    id: `resident${letter}`,
    title: 'Resident memory after the rounds',
    summary: `All processes together as the operating system counts them, their fixed cost included.`,
    legend: [
      { label: 'resident', style: { type: 'bar', series: 0 } },
      { label: "data held, by the system's own accounting", style: { type: 'floor' } },
    ],
    chart: rowsOf(
      systems.map(({ name }) => name),
      'MiB',
      bars,
      marks,
    ),
    table: {
      head: ['system', 'data held', 'resident'],
      rows: residentRows({ systems }).map((row) => row.slice(0, -1)),
    },
  };
}

function spreadFigure(
  letter: string,
  { systems }: CompareReport,
  id: string,
  title: string,
  unit: string,
  of: (round: ComparedRound) => number,
): Figure {
  const spreads = systems.map(({ name, rounds }) => ({ name, ...spreadOf(rounds.map(of)) }));
  return {
    id: `${id}${letter}`,
    title,
    summary: 'Median of the rounds; the line spans their minimum and maximum.',
    chart: rowsOf(
      spreads.map(({ name }) => name),
      unit,
      spreads.map(({ least, most }, row) => ({ row, from: least, to: most, series: 0, isThin: true })),
      spreads.map(({ median }, row) => ({ row, at: median, style: 'dot' })),
    ),
    table: {
      head: ['system', `median ${unit}`, 'least', 'most'],
      rows: spreads.map(({ name, median, least, most }) => [name, ...[median, least, most].map(amount)]),
    },
  };
}

function rowsOf(
  names: readonly string[],
  unit: string,
  bars: RowChart['bars'],
  marks: RowChart['marks'] = [],
): RowChart {
  return {
    type: 'rows',
    unit,
    names,
    most: Math.max(0, ...bars.map(({ to }) => to), ...marks.map(({ at }) => at)),
    bars,
    marks,
  };
}
