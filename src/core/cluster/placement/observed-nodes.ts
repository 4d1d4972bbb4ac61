/** This module describes the members as the leader has observed them, for the planners of positions. It is pure. */
import type { NodeId } from '../../../base/ids.js';
import { sortedNodeIds } from '../default-layout.js';
import type { Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import type { BalancedNode } from './balance.js';
import { mayTakeShards, shardCapacity } from './shard-counts.js';
import { zonesOf } from './zones.js';

/**
 * Returns the members that have sent a heartbeat, in the order of their names.
 * @param mayReceive A further condition for receiving a shard position.
 */
export function observedNodes(
  observed: Observations,
  mayReceive: (nodeId: NodeId) => boolean = () => true,
): ReadonlyMap<NodeId, BalancedNode> {
  const [zoneOf, machineOf] = [zonesOf(observed), machinesOf(observed.workers)];
  const members = new Set(observed.members);
  const nodes = new Map<NodeId, BalancedNode>();
  for (const nodeId of sortedNodeIds([...observed.nodes.keys()])) {
    if (members.size > 0 && !members.has(nodeId)) continue;
    const { limitBytes = Infinity, roomBytes, parityDisk } = observed.nodes.get(nodeId)?.heartbeat ?? {};
    const isRecipient = members.has(nodeId) && mayTakeShards(observed, nodeId) && mayReceive(nodeId);
    nodes.set(nodeId, {
      zone: zoneOf(nodeId),
      machine: machineOf(nodeId),
      limitBytes,
      parityDisk,
      roomBytes: limitBytes === Infinity ? Infinity : roomBytes,
      maxPositions: isRecipient ? shardCapacity(observed, nodeId) : 0,
      isDraining: observed.draining.has(nodeId),
    });
  }
  return nodes;
}
