/** The nodes of a cluster of ecc mode as a table: with their leases, groups and bytes. */
import { ECC_BYTES } from '../../actors/data/data-plane.js';
import { presentBytes, presentTime } from '../../base/amounts.js';
import type { MapReport } from '../../cluster/map/map-report.js';
import type { NodeReport } from '../../reports/cluster-report.js';
import { presentResident, totalResidentBytes } from '../../reports/resident.js';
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

/** What is shown where there is little room, the most important first. */
const FIRST = ['node', 'role', 'in sync', 'keys', 'bytes', 'resident', 'uptime', 'pid', 'client', 'lease'];

/** A row a node, and the sums below. `in sync`: in how many of the groups that it has a place in. @param room characters that a line may have */
export function eccTable(nodes: readonly NodeReport[], map: MapReport, room: number): string {
  return fittingTable(COLUMNS, [...nodes.map((node) => row(node, map)), total(nodes)], FIRST, room);
}

function row(node: NodeReport, map: MapReport): Cell[] {
  const { nodeId, pid, clientAddress, role, keys, bytes, bytesFor, uptimeMs, ecc } = node;
  if (!node.up) return [nodeId, '-', clientAddress || '-', 'down', '-', inSync(node, map), ...dashes(10)];
  const lease = ecc === undefined || ecc.leaseLeftMs === 0 ? 'none' : `${ecc.leaseLeftMs} ms`;
  const classes = ECC_BYTES.map((what) => presentBytes(bytesFor[what] ?? 0));
  const amounts = [keys, ...classes, presentBytes(bytes), presentResident(node.residentBytes), presentTime(uptimeMs)];
  return [nodeId, pid, clientAddress, role, lease, inSync(node, map), ...amounts];
}

function total(nodes: readonly NodeReport[]): Cell[] {
  const sum = (of: (node: NodeReport) => number): number => nodes.reduce((total, node) => total + of(node), 0);
  const classes = ECC_BYTES.map((what) => presentBytes(sum(({ bytesFor }) => bytesFor[what] ?? 0)));
  const resident = presentResident(totalResidentBytes(nodes.filter(({ up }) => up)));
  return [
    'total',
    ...dashes(5),
    sum(({ keys }) => keys),
    ...classes,
    presentBytes(sum(({ bytes }) => bytes)),
    resident,
    '-',
  ];
}

/** "4 of 5". A node that has been started anew is not the process life that the map may still hold for in sync. */
function inSync({ nodeId, ecc }: NodeReport, { groups }: MapReport): string {
  const places = groups.flatMap(({ positions }) => positions.filter(({ holder }) => holder === nodeId));
  if (places.length === 0) return '-';
  const own = places.filter(({ state, incarnation }) => state === 'in-sync' && incarnation === ecc?.incarnation);
  return `${own.length} of ${places.length}`;
}

function dashes(count: number): string[] {
  return new Array<string>(count).fill('-');
}
