/**
 * Describes the layout of an ecc-mode cluster from its report, for the judge in core/cluster/placement/layout.ts. Pure.
 */
import { dataPositionsOf, type MapReport } from '../../../core/cluster/map/map-report.js';
import type { BalancedNode } from '../../../core/cluster/placement/balance.js';
import type { PlannedLayout } from '../../../core/cluster/placement/forecast.js';
import { judgeLayout, type UsableBytes } from '../../../core/cluster/placement/layout.js';
import { areZonesInformative } from '../../../core/cluster/placement/zones.js';
import { removedHolders } from '../../../core/cluster/redundancy.js';
import { usableBytesWith } from '../../../core/replication/memory/memory-reserve.js';
import { policyNamed } from '../../../core/store/reclaim/eviction-policy.js';
import { STANDARD_LAYOUT } from '../../../core/store/segments/layout.js';
import type { ClusterReport } from '../cluster-report.js';
import { machineOf } from './machines.js';

export function layoutOf(report: ClusterReport, map: MapReport): PlannedLayout {
  const { k, m } = map;
  const nodes = new Map<string, BalancedNode>();
  for (const node of report.nodes) {
    if (node.ecc === undefined) continue;
    const { zone, mostPlaces, refillPauseMs, roomBytes } = node.ecc;
    const [limitBytes, maxPositions] = [node.capBytes || Infinity, refillPauseMs > 0 ? 0 : mostPlaces];
    nodes.set(node.nodeId, { zone, machine: machineOf(node), limitBytes, maxPositions, roomBytes });
  }
  const incarnations = new Map(report.nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const groups = map.groups.map((group) => ({
    k: dataPositionsOf(group),
    holders: group.positions.map(({ holder }) => holder),
    members: group.positions
      .filter(({ state, holder, incarnation }) => state === 'in-sync' && incarnations.get(holder) === incarnation)
      .map(({ holder }) => holder),
  }));
  const voters = report.nodes
    .filter(({ role }) => role === 'leader' || role === 'follower')
    .map(({ nodeId }) => nodeId);
  // A report does not say whether a node that is down votes, but the leader knows how many do.
  const voterCount = report.nodes.find(({ role }) => role === 'leader')?.clusterSize ?? voters.length;
  const down = report.nodes.filter(({ up, workerOf }) => !up && workerOf === undefined).map(({ nodeId }) => nodeId);
  return {
    k,
    m,
    nodes,
    groups,
    voters,
    votesNeeded: report.needed,
    silentVoters: down.slice(0, Math.max(0, voterCount - voters.length)),
    removedHolders: removedHolders(report),
    dataBytes: positionBytesOf(report, groups) * groups.reduce((sum, group) => sum + group.k, 0),
  };
}

/** Returns the average size of a position that is in sync. */
function positionBytesOf({ nodes }: ClusterReport, groups: readonly { readonly members: readonly string[] }[]): number {
  let bytes = 0;
  for (const { bytesFor } of nodes) for (const use of ['live', 'dead', 'index', 'parity']) bytes += bytesFor[use] ?? 0;
  return bytes / Math.max(1, groups.flatMap(({ members }) => members).length);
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

/** @param showsZones A comparison needs the figure on both sides. */
export function summarizeLayout(
  layout: PlannedLayout,
  usableBytes: UsableBytes,
  showsZones = hasZones(layout),
): LayoutSummary {
  const { tolerance, capacityBytes, unusableBytes, healableBytes } = judgeLayout(layout, usableBytes);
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
  return summarizeLayout(layoutOf(report, map), usableBytesOf(report));
}

export function hasZones({ nodes }: Pick<PlannedLayout, 'nodes'>): boolean {
  return areZonesInformative([...nodes.values()].map(({ zone }) => zone));
}
