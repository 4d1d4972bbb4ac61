/**
 * Plots the memory per entry by purpose, next to the erasure code's theoretical minimum and the cost of full
 * replication.
 */
import { amount } from '../../../base/amounts.js';
import type { MemoryStats } from '../run-report.js';
import { stacked, type RowChart } from './chart.js';
import type { Figure } from './figure.js';
import { runName, shortName, type LabelledRun } from './labelled.js';

/** The memory classes of the nodes' accounting, in stacking order. `other` is the remainder. */
const CLASSES = ['live', 'parity', 'tail', 'index', 'dead', 'other'] as const;
type MemoryClass = (typeof CLASSES)[number];

const MEANINGS: Readonly<Record<MemoryClass, string>> = {
  live: 'live: keys, values, headers',
  parity: 'parity shards in memory',
  tail: 'tail: copies of the newest writes',
  index: 'index',
  dead: 'dead: overwritten, not yet cleaned',
  other: 'other: open segments, tables, unused space',
};

export function memoryFigure(runs: readonly LabelledRun[]): Figure {
  return {
    id: 'memory',
    title: 'Memory per entry',
    summary: `Memory of all nodes for one entry after loading, by use. ${runs.map(sentence).join(' ')}`,
    legend: [
      ...CLASSES.map((name, series) => ({
        label: MEANINGS[name],
        style: { type: 'bar', series } as const,
      })),
      { label: 'floor: the minimum for an erasure code with these parameters', style: { type: 'floor' } },
      { label: 'full copies that tolerate as many failures', style: { type: 'copies' } },
    ],
    chart: chartOf(runs),
    table: {
      head: ['bytes per entry', 'total', ...CLASSES, 'floor', 'full copies', 'total after the run', 'resident'],
      rows: runs.map((run) => {
        const { memory, memoryAfter } = run.report;
        return [
          runName(run),
          ...[
            memory.storeBytes,
            ...CLASSES.map((name) => bytesFor(memory, name)),
            memory.floorBytes,
            memory.replicationBytes,
          ].map((bytes) => amount(each(memory, bytes))),
          amount(each(memoryAfter, memoryAfter.storeBytes)),
          memory.residentBytes === null ? 'unknown' : amount(each(memory, memory.residentBytes)),
        ];
      }),
    },
  };
}

function sentence(run: LabelledRun): string {
  const { memory, target } = run.report;
  const [held, floor, copies] = [memory.storeBytes, memory.floorBytes, memory.replicationBytes].map((bytes) =>
    amount(each(memory, bytes)),
  );
  return `${run.letter} holds ${held} bytes; its floor is ${floor}, ${target.tolerates + 1} full copies would take ${copies}.`;
}

function chartOf(runs: readonly LabelledRun[]): RowChart {
  const parts = runs.map(({ report: { memory } }, row) =>
    stacked(
      row,
      CLASSES.map((name, series) => ({ series, length: held(memory, name) })),
    ),
  );
  const marks = runs.flatMap(({ report: { memory } }, row) => [
    { row, at: each(memory, memory.floorBytes), style: 'floor' as const },
    { row, at: each(memory, memory.replicationBytes), style: 'copies' as const },
  ]);
  const ends = [...parts.flat().map(({ to }) => to), ...marks.map(({ at }) => at)];
  return {
    type: 'rows',
    unit: 'bytes per entry, all nodes together',
    names: runs.map(shortName),
    most: Math.max(...ends),
    bars: parts.flat(),
    marks,
  };
}

function bytesFor({ storeBytesFor }: MemoryStats, name: MemoryClass): number {
  if (name !== 'other') return storeBytesFor[name] ?? 0;
  return Object.entries(storeBytesFor).reduce(
    (sum, [what, bytes]) => (CLASSES.some((known) => known === what && known !== 'other') ? sum : sum + bytes),
    0,
  );
}

function each({ entries }: MemoryStats, bytes: number): number {
  return entries === 0 ? 0 : bytes / entries;
}

/**
 * Returns the bytes per entry of a class, at least 0. On a running cluster that holds other entries, a class may have
 * shrunk during the run, and then nothing is drawn.
 */
function held(memory: MemoryStats, name: MemoryClass): number {
  return Math.max(0, each(memory, bytesFor(memory, name)));
}
