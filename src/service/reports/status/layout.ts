/**
 * Describes the layout of an ecc-mode cluster from its report, for the judge in core/cluster/placement/layout.ts. Pure.
 */
import type { MapReport } from '../../../core/cluster/map/map-report.js';
import type { BalancedNode } from '../../../core/cluster/placement/balance.js';
import type { PlannedLayout } from '../../../core/cluster/placement/forecast.js';
import { judgeLayout, type LayoutGroup, type UsableBytes } from '../../../core/cluster/placement/layout.js';
import { hasParityDisks, indexShareOf } from '../../../core/cluster/placement/position-memory.js';
import { areZonesInformative } from '../../../core/cluster/placement/zones.js';
import { removedHolders } from '../../../core/cluster/redundancy.js';
import { layoutGroupsOf } from '../../../core/cluster/service-state.js';
import { majorityOf } from '../../../core/cluster/view.js';
import { usableBytesWith } from '../../../core/replication/memory/memory-reserve.js';
import { policyNamed } from '../../../core/store/reclaim/eviction-policy.js';
import { STANDARD_LAYOUT } from '../../../core/store/segments/layout.js';
import type { ClusterReport } from '../cluster-report.js';
import { machineOf } from './machines.js';
import { parityDiskBytesOf } from './parity.js';

export function layoutOf(report: ClusterReport, map: MapReport): PlannedLayout {
  const { k, m } = map;
  const nodes = new Map<string, BalancedNode>();
  for (const node of report.nodes) {
    if (node.ecc === undefined) continue;
    const { zone, mostPlaces, refillPauseMs, roomBytes, parityDisk } = node.ecc;
    const [limitBytes, maxPositions] = [node.capBytes || Infinity, refillPauseMs > 0 ? 0 : mostPlaces];
    nodes.set(node.nodeId, { zone, machine: machineOf(node), limitBytes, maxPositions, roomBytes, parityDisk });
  }
  const groups = layoutGroupsOf(map, isUpIn(report));
  const { bytes, indexShare } = averagePositionOf(report, groups, hasParityDisks(nodes));
  return {
    k,
    m,
    nodes,
    groups,
    ...votesOf(report),
    removedHolders: removedHolders(report),
    dataBytes: bytes * groups.reduce((sum, group) => sum + group.k, 0),
    indexShare,
  };
}

export function isUpIn({ nodes }: ClusterReport): (nodeId: string, incarnation: number) => boolean {
  const incarnations = new Map(nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  return (nodeId, incarnation) => incarnations.get(nodeId) === incarnation;
}

/**
 * Returns the voters, in either mode. A report does not say whether a node that is down votes. The leader's figures
 * count either the voters or, if that leaves less to spare, all nodes, so the votes have at least as much to spare.
 */
export function votesOf(report: ClusterReport): Pick<PlannedLayout, 'voters' | 'votesNeeded' | 'silentVoters'> {
  const { nodes } = report;
  const voters = nodes.filter(({ role }) => role === 'leader' || role === 'follower').map(({ nodeId }) => nodeId);
  const mayVote = nodes.filter(({ role, workerOf }) => !['learner', 'worker'].includes(role) && workerOf === undefined);
  const down = mayVote.filter(({ up }) => !up).map(({ nodeId }) => nodeId);
  const leader = nodes.find(({ role }) => role === 'leader');
  let count = Math.max(voters.length, Math.min(leader?.clusterSize ?? Infinity, mayVote.length));
  if (leader !== undefined && report.map !== undefined && leader.clusterSize >= nodes.length) {
    const spare = Math.min(leader.reachable, report.up) - leader.needed;
    // The most voters with which that many may fail.
    const most = 2 * (voters.length - spare) - 1;
    count = Math.max(mayVote.length - down.length, Math.min(count, most));
  }
  const votesNeeded = report.map === undefined ? report.needed : majorityOf(count);
  return { voters, votesNeeded, silentVoters: down.slice(0, count - voters.length) };
}

/**
 * Returns the average size of a position that is in sync, in memory and on disk.
 * @param isOnDisk Whether parity is on disk. The result is then that of a data position, since the kinds differ.
 */
function averagePositionOf(
  { nodes }: ClusterReport,
  groups: readonly Required<LayoutGroup>[],
  isOnDisk: boolean,
): { readonly bytes: number; readonly indexShare: number } {
  const sumOf = (use: string): number => nodes.reduce((sum, { bytesFor }) => sum + (bytesFor[use] ?? 0), 0);
  const diskBytes = nodes.reduce((sum, node) => sum + parityDiskBytesOf(node), 0);
  // The number of indexes in each position.
  const indexes = groups.flatMap(({ k, holders, members }) =>
    members.map((nodeId) => (isOnDisk && holders.indexOf(nodeId) >= k ? k : 1)),
  );
  const recordBytes = (sumOf('live') + sumOf('dead') + sumOf('parity') + diskBytes) / Math.max(1, indexes.length);
  const indexBytes =
    sumOf('index') /
    Math.max(
      1,
      indexes.reduce((sum, count) => sum + count, 0),
    );
  return { bytes: recordBytes + indexBytes, indexShare: isOnDisk ? indexShareOf(recordBytes, indexBytes) : 0 };
}

/** Returns the memory model under the cluster's eviction policy. */
export function usableBytesOf({ nodes }: ClusterReport): UsableBytes {
  const name = nodes.map(({ settings }) => settings?.values['maxmemory-policy']).find((each) => each !== undefined);
  return usableBytesWith(STANDARD_LAYOUT, policyNamed(name ?? ''));
}

/** A verdict in the form of `--json`. */
export interface LayoutSummary {
  readonly nodesMayFail: number;
  /** It is omitted if there is only one zone, or each node is alone in its own. */
  readonly zonesMayFail?: number;
  /** The records and their index, without parity. The capacity is null if no node has a memory limit. */
  readonly dataBytes: number;
  readonly capacityBytes: number | null;
  /** By node, the memory that stays free because another node is full first. Small amounts are omitted. */
  readonly unusableBytes: Readonly<Record<string, number>>;
  /** Whether the other machines can take the positions of any failed one, without evicting. */
  readonly canHeal: boolean;
}

/** Less unusable memory than this share of a node's limit is the rounding to whole positions. */
const NOTABLE_UNUSABLE_SHARE = 0.15;

/**
 * @param report The cluster whose layout this is, or will be.
 * @param showsZones A comparison needs the figure on both sides.
 */
export function summarizeLayout(
  layout: PlannedLayout,
  report: ClusterReport,
  showsZones = hasZones(layout),
): LayoutSummary {
  const { tolerance, capacityBytes, unusableBytes, healableBytes } = judgeLayout(layout, usableBytesOf(report));
  const isNotable = ([nodeId, bytes]: readonly [string, number]): boolean =>
    bytes >= NOTABLE_UNUSABLE_SHARE * (layout.nodes.get(nodeId)?.limitBytes ?? Infinity);
  return {
    nodesMayFail: Math.max(0, tolerance.nodes),
    ...(showsZones && { zonesMayFail: tolerance.zones }),
    dataBytes: Math.round(layout.dataBytes),
    capacityBytes: capacityBytes === Infinity ? null : capacityBytes,
    unusableBytes: Object.fromEntries([...unusableBytes].filter(isNotable)),
    canHeal: healableBytes > 0 && layout.dataBytes <= healableBytes,
  };
}

/** Returns undefined in raft mode, before the groups exist, and while a reshape has groups of two codes. */
export function layoutSummaryOf(report: ClusterReport): LayoutSummary | undefined {
  const { map } = report;
  if (map === undefined || map.groups.length === 0 || map.reshape !== undefined) return undefined;
  return summarizeLayout(layoutOf(report, map), report);
}

export function hasZones({ nodes }: Pick<PlannedLayout, 'nodes'>): boolean {
  return areZonesInformative([...nodes.values()].map(({ zone }) => zone));
}
