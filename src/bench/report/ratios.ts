/**
 * Formats the ratios of the first system in a comparison to each of the others, or the reason why there is no ratio.
 */
import { formatBytes } from '../../base/amounts.js';
import { presentResident } from '../../service/reports/resident.js';
import { ratioOf } from '../measure/statistics.js';
import type { ComparedRound, ComparedSystem, CompareReport } from './compare-report.js';

export const RATIO_COLUMNS = ['ops/s', 'p50', 'p99', 'CPU per op', 'bytes per entry'] as const;
const RATIO_FIGURES = ['perSecond', 'p50Ms', 'p99Ms', 'cpuMicrosPerOperation'] as const;

/** Returns one row for each of the other systems: its name, then one cell per column. */
export function ratioRows({ systems }: Pick<CompareReport, 'systems'>): string[][] {
  const [first, ...others] = systems;
  if (first === undefined) return [];
  return others.map((other) => [
    other.name,
    ...RATIO_FIGURES.map((figure) => roundsRatio(first.rounds, other.rounds, figure)),
    memoryRatio(first, other, ({ bytesPerEntry }) => bytesPerEntry),
  ]);
}

/** Formats the ratio of the medians of a figure, or "overlap" if the rounds do not separate them. */
export function roundsRatio(
  one: readonly ComparedRound[],
  other: readonly ComparedRound[],
  figure: keyof ComparedRound,
): string {
  const of = (round: ComparedRound): number => round[figure];
  const ratio = ratioOf(one.map(of), other.map(of));
  return ratio === undefined ? 'overlap' : formatRatio(ratio);
}

export const RESIDENT_COLUMNS = ['data held', 'resident', 'ratio'] as const;

/** The name of each system, then its memory after the rounds. The ratio is the first system's resident memory divided by this one's. */
export function residentRows({ systems }: Pick<CompareReport, 'systems'>): string[][] {
  const [first] = systems;
  if (first === undefined) return [];
  return systems.map((system) => [
    system.name,
    system.memoryAfter === undefined ? 'unknown' : formatBytes(system.memoryAfter.heldBytes),
    presentResident(system.memoryAfter?.residentBytes),
    system === first ? '-' : memoryRatio(first, system, ({ memoryAfter }) => memoryAfter?.residentBytes ?? null),
  ]);
}

/**
 * Compares memory only between systems that tolerate the same number of failures, since one that tolerates fewer holds
 * fewer copies.
 */
function memoryRatio(
  first: ComparedSystem,
  other: ComparedSystem,
  bytesOf: (system: ComparedSystem) => number | null,
): string {
  if (first.tolerates !== other.tolerates)
    return other.tolerates === 0 ? 'tolerates none' : `tolerates ${other.tolerates}`;
  if (other.system === 'etcd') return 'on disk';
  const [ours, theirs] = [bytesOf(first), bytesOf(other)];
  return ours === null || theirs === null || theirs === 0 ? 'unknown' : formatRatio(ours / theirs);
}

export function formatRatio(ratio: number): string {
  return ratio >= 10 ? ratio.toFixed(0) : ratio >= 0.095 ? ratio.toFixed(2) : ratio.toPrecision(1);
}
