/**
 * Derives from its report whether an ecc-mode cluster is serving, how many failures it tolerates and what it has lost.
 * Pure.
 */
import type { MapReport } from '../../../core/cluster/map/map-report.js';
import { judgeTolerance } from '../../../core/cluster/placement/layout.js';
import { serviceState, type ServiceState } from '../../../core/cluster/service-state.js';
import type { ClusterReport } from '../cluster-report.js';
import { isUpIn, layoutOf, votesOf } from './layout.js';
import { machinesUp } from './machines.js';

/**
 * The failures that an ecc-mode cluster tolerates, in machine-readable form. It is empty unless the cluster is fully
 * serving.
 */
export interface FaultTolerance {
  readonly nodesMayFail?: number;
  /**
   * The number of arbitrary whole zones that may fail. Omitted if there is only one zone, or each node is alone in its
   * own.
   */
  readonly zonesMayFail?: number;
}

export function faultToleranceOf(report: ClusterReport): FaultTolerance {
  const state = report.map && serviceStateOf(report, report.map);
  if (state?.type !== 'serving') return {};
  const { toleratedFailures: nodesMayFail, zonesMayFail } = state;
  return { nodesMayFail, ...(zonesMayFail === undefined ? {} : { zonesMayFail }) };
}

/** Returns how many more nodes may fail, in either mode. It is negative if too few are up. */
export function nodesThatMayFail(report: ClusterReport): number {
  if (report.map === undefined)
    return judgeTolerance({ ...votesOf(report), nodes: new Map(), groups: [] }).tolerance.nodes;
  return faultToleranceOf(report).nodesMayFail ?? -1;
}

/** Returns whether the cluster is serving and how many more nodes may fail. */
export function serviceStateOf(report: ClusterReport, map: MapReport): ServiceState {
  return stateOf(report, map, map.k + map.m);
}

/**
 * Returns whether data is lost: groups await a decision, or a declared loss is unacknowledged. A cold start does not
 * count.
 */
export function reportsLoss(report: ClusterReport): boolean {
  const isDeclared = report.map?.groups.some(({ loss }) => loss === 'declared') ?? false;
  return isDeclared || lostGroups(report).length > 0;
}

/** Returns the groups that have lost more nodes than the code tolerates and await a decision, in ascending order. */
export function lostGroups({ nodes }: ClusterReport): readonly number[] {
  return [...new Set(nodes.flatMap(({ ecc }) => ecc?.lostGroups ?? []))].sort((a, b) => a - b);
}

export function stateOf(report: ClusterReport, map: MapReport, n: number): ServiceState {
  const { nodes, up, needed } = report;
  const leader = nodes.find(({ role }) => role === 'leader');
  return serviceState(map, n, leader !== undefined, {
    nodes: nodes.length,
    up,
    // The leader knows which nodes vote, and this report knows which respond.
    votersUp: Math.min(up, leader?.reachable ?? machinesUp(report)),
    votersNeeded: needed,
    lostGroups: lostGroups(report),
    isUp: isUpIn(report),
    quorums: layoutOf(report, map),
  });
}
