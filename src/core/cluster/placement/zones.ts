/**
 * This module handles zones, which are failure domains such as the nodes of one machine or rack. Each node reports its
 * own zone (`--zone`). The holders of a group are spread evenly over zones, so that a zone failure takes as few of them
 * as possible. The module is pure.
 */
import type { NodeId } from '../../../base/ids.js';
import type { Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';

/** Returns a lookup of each node's zone, which is empty until the node has reported it. */
export function zonesOf({ nodes }: Observations): (nodeId: NodeId) => string {
  return (nodeId) => nodes.get(nodeId)?.heartbeat.zone ?? '';
}

/**
 * Orders the nodes so that neighbours are in different zones where possible, and within a zone on different machines.
 */
export function inZoneOrder(nodeIds: readonly NodeId[], observed: Observations): readonly NodeId[] {
  return interleaved(interleaved(nodeIds, machinesOf(observed.workers)), zonesOf(observed));
}

/** The nodes of each failure domain keep their order and are spaced evenly. */
export function interleaved(nodeIds: readonly NodeId[], zoneOf: (nodeId: NodeId) => string): readonly NodeId[] {
  const zones = new Map<string, NodeId[]>();
  for (const nodeId of nodeIds) {
    const zone = zoneOf(nodeId);
    zones.set(zone, [...(zones.get(zone) ?? []), nodeId]);
  }
  return [...zones.values()]
    .flatMap((inZoneMembers) => inZoneMembers.map((nodeId, i) => ({ nodeId, at: (i + 0.5) / inZoneMembers.length })))
    .sort((a, b) => a.at - b.at)
    .map(({ nodeId }) => nodeId);
}

/** Counts how many of these nodes are in that zone. */
export function countInZone<Id extends string>(
  nodeIds: readonly Id[],
  zone: string,
  zoneOfNode: (nodeId: Id) => string,
): number {
  let count = 0;
  for (const nodeId of nodeIds) if (zoneOfNode(nodeId) === zone) count++;
  return count;
}

/** Returns whether the zones of all nodes tell more than the nodes do, which they do not if each node has its own. */
export function areZonesInformative(zones: readonly string[]): boolean {
  const names = new Set(zones);
  return names.size > 1 && names.size < zones.length && !names.has('');
}
