/**
 * This module times, on the Raft leader, the connections that nodes report as missing (link-failures.ts). A connection
 * is timed only while both ends run and send heartbeats, so the time for which one was down does not count against the
 * other.
 */
import type { NodeId } from '../../../base/ids.js';
import type { Heartbeat } from '../leases/heartbeat.js';
import { sameMember } from './cluster-map.js';
import type { Disconnection, NodeObservation } from './observations.js';

/**
 * Returns the missing connections of the heartbeat's sender, or undefined if there are none.
 * @param nodes The observations before this heartbeat.
 */
export function disconnectionsOf(
  heartbeat: Heartbeat,
  nodes: ReadonlyMap<NodeId, NodeObservation>,
  nowMs: number,
): readonly Disconnection[] | undefined {
  if (heartbeat.disconnected.length === 0 || !expectsLinks(heartbeat)) return undefined;
  const isAlive = (node: NodeObservation): boolean => nowMs - node.lastHeardMs < node.silenceLimitMs;
  const own = nodes.get(heartbeat.nodeId);
  const earlier = own?.incarnation === heartbeat.incarnation && isAlive(own) ? (own.disconnections ?? []) : [];
  const found = heartbeat.disconnected.flatMap((nodeId) => {
    const peer = nodes.get(nodeId);
    if (peer === undefined || !isAlive(peer) || !expectsLinks(peer.heartbeat)) return [];
    const fresh = { nodeId, incarnation: peer.incarnation, sinceMs: nowMs };
    return earlier.find((known) => sameMember(known, fresh)) ?? fresh;
  });
  return found.length === 0 ? undefined : found;
}

/** A node dials its peers once it has a map, and closes its links before it exits. */
function expectsLinks({ mapIndex, halting }: Heartbeat): boolean {
  return mapIndex > 0 && !halting;
}
