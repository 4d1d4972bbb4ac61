/** The output of the resident memory benchmark. All sizes are in MiB. */
import { plainTable } from '../../../src/cli/tables/tables.js';
import type { NodeMemory } from './measured-cluster.js';
import type { Measurement } from './scenarios.js';

/** Valkey with one replica and with two. */
const COPIES = [2, 3] as const;

/** One line, printed as soon as a measurement is complete. */
export function progressLine(row: Measurement): string {
  const parts = partsOf([row]).map((part) => `${part} ${mib(partOf(row, part))}`);
  const valkey = row.valkey === undefined ? '' : ` (one Valkey: ${mib(row.valkey.residentBytes)})`;
  const memory = `resident ${mib(residentOf(row))} MiB${valkey}, peak ${mib(row.peakBytes)}`;
  return `${row.name}: ${memory}; ${parts.join(', ')}; outside at most ${mib(maxOutside(row))} per node; ${rateOf(row)} ops/s`;
}

export function residentTable(rows: readonly Measurement[]): string {
  const head = [
    'MiB',
    'dcache',
    'peak',
    ...COPIES.flatMap((copies) => [`Valkey x ${copies}`, 'ratio']),
    'Valkey peak x 3',
    'peak ratio x 3',
    'with gzip x 3',
  ];
  const cells = rows.map((row) => {
    const { valkey, peakBytes } = row;
    const valkeyColumns = COPIES.flatMap((copies) =>
      valkey === undefined
        ? ['-', '-']
        : [mib(copies * valkey.residentBytes), (residentOf(row) / (copies * valkey.residentBytes)).toFixed(2)],
    );
    const gzip = row.gzipValkeyBytes === undefined ? '-' : mib(3 * row.gzipValkeyBytes);
    const peakColumns =
      valkey === undefined ? ['-', '-'] : [mib(3 * valkey.peakBytes), (peakBytes / (3 * valkey.peakBytes)).toFixed(2)];
    return [row.name, mib(residentOf(row)), mib(peakBytes), ...valkeyColumns, ...peakColumns, gzip];
  });
  return plainTable(head, cells);
}

export function breakdownTable(rows: readonly Measurement[]): string {
  const parts = partsOf(rows);
  const cells = rows.map((row) => {
    const outside = sum(row.nodes, ({ outsideBytes }) => outsideBytes);
    const sizes = [residentOf(row) - outside, ...parts.map((part) => partOf(row, part)), outside, maxOutside(row)];
    return [row.name, ...sizes.map(mib)];
  });
  return plainTable(['MiB', 'store', ...parts, 'outside', 'per node, max'], cells);
}

export function cpuTable(rows: readonly Measurement[]): string {
  const cells = rows.map((row) => {
    const perCommand = (seconds: number): string => ((1e6 * seconds) / row.sent.count).toFixed(1);
    return [row.name, rateOf(row), perCommand(row.cpuSeconds), perCommand(row.cpuSeconds + row.restCpuSeconds)];
  });
  return plainTable(['CPU time of all nodes', 'ops/s', 'µs per command', 'including the rest'], cells);
}

/** Each node's memory in the first and in the last measurement. */
export function failureTable(rows: readonly Measurement[]): string {
  const after = rows.at(-1)?.nodes ?? [];
  const cells = (rows[0]?.nodes ?? []).map((before, i) => {
    const { residentBytes = NaN, outsideBytes = NaN } = after[i] ?? {};
    const resident = [before.residentBytes, residentBytes, residentBytes - before.residentBytes];
    return [before.nodeId, ...[...resident, before.outsideBytes, outsideBytes].map(mib)];
  });
  return plainTable(['MiB', 'resident before', 'after', 'change', 'outside before', 'after'], cells);
}

/** One line for each system that answered with errors, which make its figures unreliable. */
export function errorLines({ name, sent, valkey }: Measurement): string[] {
  return Object.entries({ dcache: sent, Valkey: valkey?.sent }).flatMap(([system, each]) =>
    each === undefined || each.errors === 0
      ? []
      : [`${name}: ${system} answered ${each.errors} commands with an error, first with: ${each.firstError}`],
  );
}

function partsOf(rows: readonly Measurement[]): string[] {
  return [...new Set(rows.flatMap(({ nodes }) => nodes.flatMap(({ storeBytesFor }) => Object.keys(storeBytesFor))))];
}

function partOf({ nodes }: Measurement, part: string): number {
  return sum(nodes, ({ storeBytesFor }) => storeBytesFor[part] ?? 0);
}

function residentOf({ nodes }: Measurement): number {
  return sum(nodes, ({ residentBytes }) => residentBytes);
}

function maxOutside({ nodes }: Measurement): number {
  return Math.max(...nodes.map(({ outsideBytes }) => outsideBytes));
}

function rateOf({ sent }: Measurement): string {
  return Math.round(sent.count / sent.seconds).toLocaleString('en-US');
}

function sum(nodes: readonly NodeMemory[], bytesOf: (node: NodeMemory) => number): number {
  return nodes.reduce((total, node) => total + bytesOf(node), 0);
}

function mib(bytes: number): string {
  return (Math.round(bytes / 2 ** 20) || 0).toLocaleString('en-US');
}
