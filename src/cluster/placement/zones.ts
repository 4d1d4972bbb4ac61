/**
 * Zones: what fails together, like the nodes of one machine or rack. Each node says its own (`--zone`). The holders of a group are spread evenly
 * over them, so that a zone that fails takes as few as possible. Pure.
 */
import type { NodeId } from '../../base/ids.js';
import type { GroupReport, MapReport } from '../map/map-report.js';
import { isAlive, type Observations } from '../map/observations.js';

/** All count as one until every node that is up has said its own: those of release 0.1.0 say none. */
export function zonesOf(observed: Observations): (nodeId: NodeId) => string {
  const { nodes } = observed;
  for (const [nodeId, { heartbeat }] of nodes) {
    if (heartbeat.zone === '' && isAlive(observed, nodeId)) return () => '';
  }
  return (nodeId) => nodes.get(nodeId)?.heartbeat.zone ?? '';
}

/** With neighbours in different zones as far as it can be: those of each zone, in their order, at equal distances. */
export function inZoneOrder(nodeIds: readonly NodeId[], observed: Observations): readonly NodeId[] {
  const zoneOf = zonesOf(observed);
  const zones = new Map<string, NodeId[]>();
  for (const nodeId of nodeIds) {
    const zone = zoneOf(nodeId);
    zones.set(zone, [...(zones.get(zone) ?? []), nodeId]);
  }
  return [...zones.values()]
    .flatMap((ofZone) => ofZone.map((nodeId, i) => ({ nodeId, at: (i + 0.5) / ofZone.length })))
    .sort((a, b) => a.at - b.at)
    .map(({ nodeId }) => nodeId);
}

/** Zones as numbers, for whoever compares them often. */
export function zoneNumbers(observed: Observations): (nodeId: NodeId) => number {
  const zoneOf = zonesOf(observed);
  const numbers = new Map<string, number>();
  return (nodeId) => {
    const zone = zoneOf(nodeId);
    const number = numbers.get(zone) ?? numbers.size;
    numbers.set(zone, number);
    return number;
  };
}

/** How many of these nodes are in that zone. */
export function countInZone<Id extends string>(
  nodeIds: readonly Id[],
  zone: string,
  zoneOfNode: (nodeId: Id) => string,
): number {
  let count = 0;
  for (const nodeId of nodeIds) if (zoneOfNode(nodeId) === zone) count++;
  return count;
}

/** How many whole zones may fail in a cluster that serves, by what its nodes report. Pure. */
interface ZoneAttendance {
  /** Of nodes that are up and say their zone. */
  readonly zoneOf: (nodeId: string) => string | undefined;
  /** Nodes that are up and vote, and how many of them it takes. */
  readonly voters: readonly string[];
  readonly votersNeeded: number;
  /** Whether this process life of the node is up. */
  readonly isUp: (nodeId: string, incarnation: number) => boolean;
}

/** As many as may fail whichever they are, and all nodes in them together. */
export function zonesMayFail({ groups, k }: MapReport, attendance: ZoneAttendance): number {
  const { zoneOf, voters, votersNeeded, isUp } = attendance;
  const inSync = ({ positions }: GroupReport): readonly string[] =>
    positions
      .filter(({ state, holder, incarnation }) => state === 'in-sync' && isUp(holder, incarnation))
      .map(({ holder }) => holder);
  const bearable = groups.map((group) => zonesToSpare(inSync(group), k, zoneOf));
  return Math.max(0, Math.min(zonesToSpare(voters, votersNeeded, zoneOf), ...bearable));
}

/** How many zones can go, the largest first, with so many nodes left. */
function zonesToSpare(nodeIds: readonly string[], needed: number, zoneOf: ZoneAttendance['zoneOf']): number {
  const counts = new Map<string | undefined, number>();
  for (const nodeId of nodeIds) counts.set(zoneOf(nodeId), (counts.get(zoneOf(nodeId)) ?? 0) + 1);
  let left = nodeIds.length;
  let zones = 0;
  for (const count of [...counts.values()].sort((a, b) => b - a)) {
    left -= count;
    if (left < needed) break;
    zones++;
  }
  return zones;
}
