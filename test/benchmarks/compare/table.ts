/** Formats the results of one load: the tables of `dcache bench compare`, the clients' figures, and warnings. */
import { figuresOf } from '../../../src/bench/measure/rounds.js';
import { MIN_ROUNDS, median } from '../../../src/bench/measure/statistics.js';
import { roundsRatio } from '../../../src/bench/report/ratios.js';
import { roundsTables } from '../../../src/cli/tables/compare-table.js';
import { narrowTable } from '../../../src/cli/tables/tables.js';
import type { LapResult } from '../redis/lap.js';
import type { Load, Target } from './targets.js';

/** Above this share of one core, the generator is the bottleneck. */
const SATURATED_CPU = 0.9;

interface Row {
  readonly target: Target;
  readonly samples: readonly LapResult[];
}

/** The last row is the reference for ratios. */
export function loadTables({ operation, lanes, depth }: Load, rows: readonly Row[]): string {
  const systems = rows.map(({ target: { name }, samples }) => ({ name, samples, rounds: samples.map(figuresOf) }));
  const last = systems.at(-1);
  if (last === undefined) return '';
  const cells = systems.map(({ name, samples, rounds }) => {
    const ratio = rounds.length < MIN_ROUNDS ? 'too few rounds' : roundsRatio(rounds, last.rounds, 'perSecond');
    return [
      name,
      rounds === last.rounds ? '-' : ratio,
      median(samples.map(({ generatorCpuSeconds, answered }) => (generatorCpuSeconds * 1e6) / answered)).toFixed(2),
      samples.reduce((sum, { failed }) => sum + failed, 0),
    ];
  });
  return [
    `${operation.toUpperCase()}, ${lanes} x ${depth}:`,
    ...roundsTables(systems, 2),
    narrowTable(['system', `ops/s : ${last.name}`, 'client µs per op', 'failed'], cells),
    ...rows.flatMap(warnings),
  ].join('\n\n');
}

function warnings({ target: { name }, samples }: Row): string[] {
  const failure = samples.findLast(({ failed }) => failed > 0)?.failure;
  const busy = median(samples.map(({ generatorCpuSeconds, seconds }) => generatorCpuSeconds / seconds));
  return [
    ...(failure === undefined ? [] : [`${name}: requests have failed, the last one with: ${failure}`]),
    ...(busy < SATURATED_CPU ? [] : [`${name}: the generator could not send more; the system may be faster than this`]),
  ];
}
