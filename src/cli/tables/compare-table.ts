/** Formats a comparison for display: figures with their spread, and ratios where the rounds support them. */
import { spreadOf } from '../../bench/measure/statistics.js';
import type { ComparedRound, ComparedSystem, CompareReport } from '../../bench/report/compare-report.js';
import { RATIO_COLUMNS, ratioRows, RESIDENT_COLUMNS, residentRows } from '../../bench/report/ratios.js';
import { narrowTable, type Cell } from './tables.js';

export function compareTables(report: CompareReport): string {
  return [headline(report), figuresTables(report), ratiosTable(report), notes(report)].join('\n\n');
}

function headline({ workload, clients, systems, roundMs, warmUpMs }: CompareReport): string {
  const rounds = systems[0]?.rounds.length ?? 0;
  return (
    `${workload.name} (${workload.keys} keys, values of ${workload.valueBytes} bytes), ${clients} clients, ` +
    `closed loop; ${rounds} interleaved rounds of ${roundMs / 1000} s each, after ${warmUpMs / 1000} s of ` +
    'warm-up. Medians, with minimum and maximum in brackets:'
  );
}

/**
 * Formats the throughput, CPU time and latency of each system.
 * @param cpuDigits The decimal places of the CPU time.
 */
export function roundsTables(systems: readonly Pick<ComparedSystem, 'name' | 'rounds'>[], cpuDigits = 0): string[] {
  const rows = (...columns: (readonly [figure: keyof ComparedRound, digits: number])[]): Cell[][] =>
    systems.map(({ name, rounds }) => [name, ...columns.map((column) => spread(rounds, ...column))]);
  return [
    narrowTable(['system', 'ops/s', 'CPU µs per op'], rows(['perSecond', 0], ['cpuMicrosPerOperation', cpuDigits])),
    narrowTable(['system', 'p50 ms', 'p99 ms'], rows(['p50Ms', 2], ['p99Ms', 2])),
  ];
}

/** Uses several tables, so that each fits in 80 columns. */
function figuresTables({ systems }: CompareReport): string {
  return [
    ...roundsTables(systems),
    narrowTable(
      ['system', 'tolerates', 'processes', 'bytes per entry', 'growth'],
      systems.map(({ name, tolerates, processes, bytesPerEntry, residentGrowthPerEntry }) => [
        name,
        tolerates === 0 ? 'none' : tolerates,
        processes,
        bytesPerEntry.toFixed(0),
        residentGrowthPerEntry.toFixed(0),
      ]),
    ),
    narrowTable(['after the rounds', ...RESIDENT_COLUMNS], residentRows({ systems })),
  ].join('\n\n');
}

function spread(rounds: readonly ComparedRound[], figure: keyof ComparedRound, digits: number): string {
  const { median, least, most } = spreadOf(rounds.map((round) => round[figure]));
  return `${median.toFixed(digits)} [${least.toFixed(digits)}, ${most.toFixed(digits)}]`;
}

/** Formats the ratios of the first system to each of the others. */
function ratiosTable(report: CompareReport): string {
  const [first] = report.systems;
  return first === undefined ? '' : narrowTable([`${first.name} :`, ...RATIO_COLUMNS], ratioRows(report));
}

function notes({ machine, rule, systems }: CompareReport): string {
  const versions = [...new Set(systems.map(({ version }) => version))].join('; ');
  return [
    rule,
    'Tolerates: simultaneous node failures without a loss of acknowledged writes. memcached and Redis alone ' +
      'keep one copy; Redis with replicas runs without Sentinel here, so it does not fail over. dcache in ecc ' +
      'mode and Redis keep everything in memory; raft mode and etcd flush every write to the disks of a ' +
      'majority.',
    "Bytes per entry: all processes together, by each system's own accounting after loading (memcached: " +
      'items without the gaps of its slabs; etcd: pages of its databases, on disk). Growth: the resident ' +
      'memory that loading added, per entry.',
    "After the rounds: the data held by each system's own accounting, and the resident memory of all its processes, their fixed cost included. The ratio is the first system's resident memory divided by that of the row.",
    `Clients and all systems shared ${machine.cpus} cores (${machine.cpuModel}), load average ` +
      `${machine.loadAverage.toFixed(1)} at the start, Node ${machine.node}. ${versions}.`,
  ].join('\n');
}
