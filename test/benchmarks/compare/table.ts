/** Formats the results as a Markdown table that also reads well in a terminal, with remarks on them. */
import { MIN_ROUNDS, median, ratioOf, spreadOf } from '../../../src/bench/measure/statistics.js';
import { formatRatio } from '../../../src/bench/report/ratios.js';
import type { LapResult } from '../redis/lap.js';
import { describeLoad, type Row } from './rounds.js';

/** Above this share of one core, the generator is the bottleneck. */
const SATURATED_CPU = 0.9;

const perSecond = ({ answered, seconds }: LapResult): number => answered / seconds;

/** The last target is the reference for ratios. */
export function resultTable(rows: readonly Row[]): string {
  const head = [
    'Requests',
    'System',
    'ops/s (least to most)',
    `x ${rows.at(-1)?.target.name}`,
    'p50 ms',
    'p99 ms',
    'CPU µs each',
    'Client µs',
    'Failed',
  ];
  const body = rows.map((row) => {
    const { laps, target } = row;
    const { median: middle, least, most } = spreadOf(laps.map(perSecond));
    const medianOf = (get: (lap: LapResult) => number): string => median(laps.map(get)).toFixed(2);
    return [
      describeLoad(row.load),
      target.name,
      `${formatInteger(middle)} (${formatInteger(least)} to ${formatInteger(most)})`,
      ratioToLast(row, rows),
      medianOf(({ p50Ms }) => p50Ms),
      medianOf(({ p99Ms }) => p99Ms),
      medianOf(({ systemCpuSeconds, answered }) => (systemCpuSeconds * 1e6) / answered),
      medianOf(({ generatorCpuSeconds, answered }) => (generatorCpuSeconds * 1e6) / answered),
      formatInteger(laps.reduce((sum, { failed }) => sum + failed, 0)),
    ];
  });
  return markdown(head, body);
}

/** Returns a line for each row with failed requests, and for each that the generator limited. */
export function warnings(rows: readonly Row[]): string[] {
  return rows.flatMap((row) => {
    const name = `${row.target.name}, ${describeLoad(row.load)}`;
    const failure = row.laps.findLast(({ failed }) => failed > 0)?.failure;
    const busy = median(row.laps.map(({ generatorCpuSeconds, seconds }) => generatorCpuSeconds / seconds));
    return [
      ...(failure === undefined ? [] : [`${name}: requests have failed, the last one with: ${failure}`]),
      ...(busy < SATURATED_CPU
        ? []
        : [`${name}: the generator could not send more; the system may be faster than this`]),
    ];
  });
}

/** Formats the ratio of the request rates, or "overlap" if the rounds do not separate them. */
function ratioToLast(row: Row, rows: readonly Row[]): string {
  const other = rows.findLast(({ load }) => load === row.load);
  if (other === undefined || other === row) return '';
  if (row.laps.length < MIN_ROUNDS) return 'too few rounds';
  const ratio = ratioOf(row.laps.map(perSecond), other.laps.map(perSecond));
  return ratio === undefined ? 'overlap' : formatRatio(ratio);
}

function formatInteger(amount: number): string {
  return Math.round(amount).toLocaleString('en-US');
}

function markdown(head: readonly string[], body: readonly (readonly string[])[]): string {
  const widths = head.map((title, i) => Math.max(title.length, ...body.map((cells) => cells[i]?.length ?? 0)));
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join(' | ')} |`;
  return [line(head), line(widths.map((width) => '-'.repeat(width))), ...body.map(line)].join('\n');
}
