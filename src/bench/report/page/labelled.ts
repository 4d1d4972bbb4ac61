/** Defines runs and comparisons together with the labels that the page uses for them. */
import type { CompareReport } from '../compare-report.js';
import type { RunReport } from '../run-report.js';

export interface LabelledRun {
  /** The label: A, B, C, ... in file order. */
  readonly letter: string;
  /** The series number, which selects the colour. */
  readonly series: number;
  readonly file: string;
  readonly report: RunReport;
}

export interface LabelledComparison {
  readonly letter: string;
  readonly file: string;
  readonly report: CompareReport;
}

/** Formats the full name of a run, for example "A: ecc RS(3,2), 5 nodes, ycsb-a, 64 clients". */
export function runName({ letter, report }: LabelledRun): string {
  return `${letter}: ${describeRun(report)}`;
}

/** Formats the short name of a run, for example "A: ecc RS(3,2)". */
export function shortName({ letter, report: { target } }: LabelledRun): string {
  return `${letter}: ${target.mode}${target.k === undefined ? '' : ` RS(${target.k},${target.m ?? 0})`}`;
}

export function describeRun({ target, workload, load }: RunReport): string {
  const code = target.k === undefined || target.m === undefined ? '' : ` RS(${target.k},${target.m})`;
  const loadText = load.type === 'closed' ? `${load.clients} clients` : `${load.perSecond} ops/s`;
  return `${target.mode}${code}, ${target.nodes} nodes, ${workload.name}, ${loadText}`;
}

/** Formats a duration, for example "12.3 s". */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
