/** Formats the results of a benchmark run for display. */
import type { MemoryStats, NodeSeries, OperationStats, RunReport } from '../../bench/report/run-report.js';
import { median } from '../../bench/measure/statistics.js';
import { narrowTable, type Cell } from './tables.js';
import { formatBytes } from '../../base/amounts.js';

export function runTables(report: RunReport): string {
  return [
    headline(report),
    operationsTables(report),
    nodesTable(report.nodes),
    memoryLines(report),
    ...faultLines(report),
    closingLines(report),
  ].join('\n\n');
}

function headline({ workload, load, target, durationMs }: RunReport): string {
  const loadText =
    load.type === 'closed' ? `${load.clients} clients, closed loop` : `${load.perSecond} ops/s, open loop`;
  const code = target.k === undefined ? '' : ` RS(${target.k},${target.m})`;
  return `${workload.name} (${workload.distribution}, ${workload.keys} keys, values of ${workload.valueBytes} bytes) for ${durationMs / 1000} s, ${loadText}, on ${target.mode}${code}, ${target.nodes} nodes`;
}

/** Uses two tables, so that each fits in 80 columns. */
function operationsTables({ byOperation, total }: RunReport): string {
  const kinds = Object.entries(byOperation);
  const rows: [string, OperationStats][] = kinds.length > 1 ? [...kinds, ['all', total]] : kinds;
  const counts = rows.map(([type, { answered, perSecond, missing, failed }]): Cell[] => [
    type,
    answered,
    Math.round(perSecond),
    missing,
    failuresOf(failed),
  ]);
  const times = rows.map(([type, { latency }]): Cell[] => {
    const { meanMs, p50Ms, p90Ms, p99Ms, p999Ms, maxMs } = latency;
    return [type, ...[meanMs, p50Ms, p90Ms, p99Ms, p999Ms, maxMs].map((ms) => ms.toFixed(2))];
  });
  return [
    narrowTable(['operation', 'completed', 'ops/s', 'missing', 'failed'], counts),
    narrowTable(['latency, ms', 'mean', 'p50', 'p90', 'p99', 'p99.9', 'longest'], times),
  ].join('\n\n');
}

/** Formats failure counts, for example "0" or "12 (OUTCOME_UNKNOWN 12)". */
function failuresOf(failed: Readonly<Record<string, number>>): string {
  const codes = Object.entries(failed);
  const count = codes.reduce((sum, [, of]) => sum + of, 0);
  return count === 0 ? '0' : `${count} (${codes.map(([code, of]) => `${code} ${of}`).join(', ')})`;
}

function nodesTable(nodes: readonly NodeSeries[]): string {
  const head = ['node', 'CPU, median', 'resident, peak', 'store, last', 'sent/s, median', 'to nodes'];
  return narrowTable(
    head,
    nodes.map(({ nodeId, samples }) => {
      const of = (get: (sample: NodeSeries['samples'][number]) => number | null): number[] =>
        samples.map(get).filter((value) => value !== null);
      const cpus = of((sample) => sample.cpus);
      const resident = of((sample) => sample.residentBytes);
      const store = of((sample) => sample.storeBytes).at(-1);
      const sent = of((sample) => sample.sentPerSecond);
      const toNodes = of((sample) => sample.sentToNodesPerSecond);
      return [
        nodeId,
        cpus.length === 0 ? '-' : `${(median(cpus) * 100).toFixed(0)}%`,
        resident.length === 0 ? '-' : formatBytes(Math.max(...resident)),
        store === undefined ? '-' : formatBytes(store),
        sent.length === 0 ? '-' : formatBytes(Math.round(median(sent))),
        toNodes.length === 0 ? '-' : formatBytes(Math.round(median(toNodes))),
      ];
    }),
  );
}

function memoryLines({ memory, memoryAfter, target }: RunReport): string {
  const held = (when: string, figures: MemoryStats): string => {
    const each = (bytes: number): string => (bytes / figures.entries).toFixed(0);
    return `${when} ${formatBytes(figures.storeBytes)} for ${figures.entries} entries, ${each(figures.storeBytes)} bytes each; the floor is ${each(figures.floorBytes)}, ${target.tolerates + 1} full copies would take ${each(figures.replicationBytes)}`;
  };
  return `${held('The stores hold', memory)}.\n${held('After the run,', memoryAfter)}.`;
}

function faultLines({ faults, recoveries, longestStallMs }: RunReport): string[] {
  if (faults.length === 0) return [];
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  return [
    [
      ...faults.map(({ atMs, type, nodes }) => `${seconds(atMs)}: ${type} ${nodes.join('-')}`),
      ...recoveries.map(({ nodeId, restartedAtMs, wholeAtMs }) =>
        wholeAtMs === null
          ? `${nodeId}, restarted at ${seconds(restartedAtMs)}, had not finished its resync when the run ended`
          : `${seconds(wholeAtMs)}: fully redundant again, ${seconds(wholeAtMs - restartedAtMs)} after the restart ` +
            `of ${nodeId}`,
      ),
      `Longest stall: ${longestStallMs.toFixed(0)} ms`,
    ].join('\n'),
  ];
}

function closingLines({ machine, load, target }: RunReport): string {
  const shared = machine.sharedWithNodes ? ' Clients and nodes shared it.' : '';
  const corrected =
    load.type === 'open'
      ? " Latencies are measured from each request's scheduled time."
      : ' Closed loop: clients wait while the cluster stalls, so the percentiles understate stalls; --rate shows them.';
  const proxied = target.proxied ? ' All traffic went through proxies for --cut, which add latency.' : '';
  return (
    `${machine.cpus} cores (${machine.cpuModel}), Node ${machine.node}, load average ` +
    `${machine.loadAverage.toFixed(1)} at the start.${shared}${corrected}${proxied}`
  );
}
