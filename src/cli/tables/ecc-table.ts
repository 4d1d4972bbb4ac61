/** Formats the nodes of an ecc-mode cluster as a table, with their leases, groups and bytes. */
import { ECC_BYTES } from '../../actors/data/data-plane.js';
import { formatBytes, formatDuration } from '../../base/amounts.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';
import { presentResident, totalResidentBytes } from '../../service/reports/resident.js';
import { parityDiskBytesOf } from '../../service/reports/status/parity.js';
import { fittingTable, type Cell } from './tables.js';

const COLUMNS = [
  'node',
  'pid',
  'client',
  'role',
  'lease',
  'in sync',
  'keys',
  ...ECC_BYTES,
  'bytes',
  'resident',
  'uptime',
];

/** It follows the other columns, and only if a node has parity on disk. */
const DISK_COLUMN = 'parity on disk';

/** The columns shown on a narrow terminal, most important first. */
const PRIORITY_COLUMNS = ['node', 'role', 'in sync', 'keys', 'bytes', 'resident', 'uptime', 'pid', 'client', 'lease'];

/**
 * Formats one row per node, followed by the totals. `in sync` counts the groups in which the node is in sync, out of
 * those in which it has a shard position.
 * @param maxColumns The maximum line width in characters.
 */
export function eccTable(nodes: readonly NodeReport[], map: MapReport, maxColumns: number): string {
  const rows = [...nodes.map((node) => row(node, map)), total(nodes)];
  const diskBytes = nodes.reduce((sum, node) => sum + parityDiskBytesOf(node), 0);
  if (diskBytes === 0) return fittingTable(COLUMNS, rows, PRIORITY_COLUMNS, maxColumns);
  const onDisk = [
    ...nodes.map((node) => (node.up ? formatBytes(parityDiskBytesOf(node)) : '-')),
    formatBytes(diskBytes),
  ];
  const withDisk = rows.map((cells, i) => [...cells, onDisk[i] ?? '-']);
  return fittingTable([...COLUMNS, DISK_COLUMN], withDisk, PRIORITY_COLUMNS, maxColumns);
}

function row(node: NodeReport, map: MapReport): Cell[] {
  const { nodeId, pid, clientAddress, role, keys, bytes, bytesFor, uptimeMs, ecc } = node;
  if (!node.up) return [nodeId, '-', clientAddress || '-', 'down', '-', inSync(node, map), ...dashes(10)];
  const lease = ecc === undefined || ecc.leaseLeftMs === 0 ? 'none' : `${ecc.leaseLeftMs} ms`;
  const classes = ECC_BYTES.map((what) => formatBytes(bytesFor[what] ?? 0));
  const amounts = [keys, ...classes, formatBytes(bytes), presentResident(node.residentBytes), formatDuration(uptimeMs)];
  return [nodeId, pid, clientAddress, role, lease, inSync(node, map), ...amounts];
}

function total(nodes: readonly NodeReport[]): Cell[] {
  const sum = (of: (node: NodeReport) => number): number => nodes.reduce((total, node) => total + of(node), 0);
  const classes = ECC_BYTES.map((what) => formatBytes(sum(({ bytesFor }) => bytesFor[what] ?? 0)));
  const resident = presentResident(totalResidentBytes(nodes.filter(({ up }) => up)));
  return [
    'total',
    ...dashes(5),
    sum(({ keys }) => keys),
    ...classes,
    formatBytes(sum(({ bytes }) => bytes)),
    resident,
    '-',
  ];
}

/**
 * Formats the in-sync count, for example "4 of 5". A restarted node is a different incarnation from the one that the
 * map may still list as in sync.
 */
function inSync({ nodeId, ecc }: NodeReport, { groups }: MapReport): string {
  const positions = groups.flatMap(({ positions }) => positions.filter(({ holder }) => holder === nodeId));
  if (positions.length === 0) return '-';
  const own = positions.filter(({ state, incarnation }) => state === 'in-sync' && incarnation === ecc?.incarnation);
  return `${own.length} of ${positions.length}`;
}

function dashes(count: number): string[] {
  return new Array<string>(count).fill('-');
}
