/** Formats the cluster map for display, with one row per group and one column per position. */
import {
  countPartitions,
  dataPositionsOf,
  type GroupReport,
  type PositionReport,
} from '../../core/cluster/map/map-report.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { plainTable } from './tables.js';

export function mapTable({ map, nodes }: ClusterReport): string {
  if (map === undefined)
    return 'raft mode has no cluster map: every node holds every value, and the leader accepts the writes';
  if (map.groups.length === 0)
    return 'the groups have not been created yet; `dcache cluster status` shows what is missing';
  const down = new Set(nodes.filter(({ up }) => !up).map(({ nodeId }) => nodeId));
  // During a reshape the groups have two codes, and so two sets of columns.
  const byCode = new Map<string, GroupReport[]>();
  for (const group of map.groups) {
    const k = dataPositionsOf(group);
    const code = `RS(${k},${group.positions.length - k})`;
    byCode.set(code, [...(byCode.get(code) ?? []), group]);
  }
  const tables = [...byCode.values()].map((groups) => groupTable(groups, down));
  const totals = [...byCode].map(
    ([code, groups]) => `${code}: ${groups.length} groups, ${countPartitions(groups)} partitions`,
  );
  return (
    `${tables.join('\n\n')}\n\nEach cell names the node that holds the shard. It is also the primary, unless a ` +
    `second name follows.\n${totals.join('; ')}; map index ${map.mapIndex}`
  );
}

function groupTable(groups: readonly GroupReport[], down: ReadonlySet<string>): string {
  const roles = groups[0]?.positions.map(({ role, position }) => (role === 'data' ? `data ${position}` : role)) ?? [];
  const rows = groups.map(({ id, epoch, positions }) => [
    id,
    epoch,
    ...positions.map((position) => cell(position, down)),
  ]);
  return plainTable(['group', 'epoch', ...roles], rows);
}

const STATES: Readonly<Record<string, string>> = { 'in-sync': '', joining: ' resyncing', out: ' out of sync' };

/** Formats one position, for example "n2" or "n2 down, primary n3". */
function cell({ role, holder, state, primary }: PositionReport, down: ReadonlySet<string>): string {
  const held = `${holder}${down.has(holder) ? ' down' : (STATES[state] ?? '')}`;
  if (role !== 'data' || primary === holder) return held;
  return `${held}, ${primary === '' ? 'no primary' : `primary ${primary}`}`;
}
