/** Formats the results of the growth benchmark as tables. */
import { formatBytes } from '../../../src/base/amounts.js';
import { plainTable } from '../../../src/cli/tables/tables.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import type { Capacity } from './capacity.js';
import { shardCountsOf } from './grow.js';
import type { PhaseStats } from './steady-load.js';

export function phasesTable(phases: readonly PhaseStats[]): string {
  const reported = (failed: PhaseStats['failed']): string =>
    Object.entries(failed)
      .map(([code, count]) => `${count} ${code}`)
      .join(', ') || '0';
  return plainTable(
    ['', 's', 'requests', 'failed', 'missing', 'p50 ms', 'p99 ms', 'longest ms'],
    phases.map(({ phase, seconds, requests, failed, missing, p50Ms, p99Ms, maxMs }) => [
      phase,
      seconds.toFixed(1),
      requests,
      reported(failed),
      missing,
      p50Ms.toFixed(1),
      p99Ms.toFixed(1),
      maxMs.toFixed(0),
    ]),
  );
}

/** Also shows how far the fullest node is above the mean, by each measure. */
export function nodesTable({ nodes, map }: ClusterReport): string {
  const sorted = nodes.toSorted((a, b) => a.nodeId.localeCompare(b.nodeId, 'en', { numeric: true }));
  const rows = sorted.map(({ nodeId, keys, bytes }) => {
    const { data, total } = map === undefined ? { data: 0, total: 0 } : shardCountsOf(map, nodeId);
    return { nodeId, data, total, keys, bytes };
  });
  const above = (amounts: readonly number[]): string => {
    const mean = amounts.reduce((sum, amount) => sum + amount, 0) / amounts.length;
    return `+${(100 * (Math.max(...amounts) / mean - 1)).toFixed(0)}%`;
  };
  const fullest = [
    above(rows.map(({ total }) => total)),
    above(rows.map(({ data }) => data)),
    above(rows.map(({ keys }) => keys)),
    above(rows.map(({ bytes }) => bytes)),
  ];
  return plainTable(
    ['', 'places', 'with data', 'keys', 'bytes'],
    [
      ...rows.map(({ nodeId, data, total, keys, bytes }) => [nodeId, total, data, keys, formatBytes(bytes)]),
      ['fullest above the mean', ...fullest],
    ],
  );
}

export function capacityTable(capacities: readonly [Capacity, Capacity]): string {
  const table = plainTable(
    ['nodes', 'groups', 'taken', 's', 'held by the fullest', 'by the emptiest'],
    capacities.map(({ nodes, groups, bytes, seconds, report }) => {
      const held = report.nodes.map((node) => node.bytes);
      const [maximum, minimum] = [Math.max(...held), Math.min(...held)];
      return [nodes, groups, formatBytes(bytes), seconds.toFixed(0), formatBytes(maximum), formatBytes(minimum)];
    }),
  );
  const [before, after] = capacities;
  return `${table}\n\n${(after.bytes / before.bytes).toFixed(2)} times as much\n`;
}
