/**
 * This module lists the nodes that are saving or loading their values (docs/internals/persistence.md, I144). It is pure.
 *
 * Such a node is as silent as a lost machine, for a time that grows with its data. The list is in the map, so that
 * acting primaries and later leaders know of it, also after all nodes have stopped.
 */
import type { NodeId } from '../../../base/ids.js';
import { machinesOf } from '../membership/machines.js';
import { type ClusterMap, type GroupMember, inSyncMember, restartGraceMs, sameMember } from './cluster-map.js';
import type { RestartCommand } from './map-commands.js';
import { isSucceededBy, type Observations } from './observations.js';

/** Half the throughput of a basic cloud volume. */
const DISK_BYTES_PER_SECOND = 64 * 1024 * 1024;

/** Returns the time allowed for saving and loading that much data. Less than a second is not worth a map change. */
export function graceMsFor(bytes: number): number {
  return 1_000 * Math.floor((2 * bytes) / DISK_BYTES_PER_SECOND);
}

export function planRestartBegin(map: ClusterMap, observed: Observations): RestartCommand | undefined {
  for (const [nodeId, { incarnation, heartbeat }] of observed.nodes) {
    if (!heartbeat.keepsCopy) continue;
    const member = { nodeId, incarnation };
    if (!mayBegin(map, member)) continue;
    // A node that stops again while it rejoins reports only a part of what it holds.
    const graceMs = Math.max(graceMsFor(bytesOnMachineOf(observed, nodeId)), restartGraceMs(map, nodeId));
    if (graceMs > 0) return { type: 'begin-restart', member, graceMs };
  }
  return undefined;
}

/** A restart ends when a successor is in sync in every position that the node still has. */
export function planRestartEnd({ groups, restarts }: ClusterMap, observed: Observations): RestartCommand | undefined {
  const ended = restarts?.find(({ member }) => {
    const { nodeId } = member;
    const successor = isSucceededBy(observed, member) ? observed.nodes.get(nodeId) : undefined;
    return groups.every((group) => {
      if (!group.holders.includes(nodeId)) return !group.joining.some((learner) => sameMember(learner, member));
      return successor !== undefined && inSyncMember(group, nodeId)?.incarnation === successor.incarnation;
    });
  });
  return ended && { type: 'end-restart', member: ended.member };
}

/** Returns the same map if the command has no effect (I3). */
export function applyRestartCommand(map: ClusterMap, command: RestartCommand): ClusterMap {
  const { member } = command;
  const { restarts = [], ...rest } = map;
  const others = restarts.filter((restart) => restart.member.nodeId !== member.nodeId);
  if (command.type === 'begin-restart')
    return mayBegin(map, member) ? { ...rest, restarts: [...others, { member, graceMs: command.graceMs }] } : map;
  if (!isListed(map, member)) return map;
  return others.length === 0 ? rest : { ...rest, restarts: others };
}

function mayBegin(map: ClusterMap, member: GroupMember): boolean {
  if (isListed(map, member)) return false;
  return map.groups.some(({ inSync, joining }) => [...inSync, ...joining].some((other) => sameMember(other, member)));
}

function isListed({ restarts = [] }: ClusterMap, member: GroupMember): boolean {
  return restarts.some((restart) => sameMember(restart.member, member));
}

/** The workers of a machine stop together, and share its disk. */
function bytesOnMachineOf({ nodes, workers }: Observations, nodeId: NodeId): number {
  const machineOf = machinesOf(workers);
  return [...nodes]
    .flatMap(([other, { heartbeat }]) => (machineOf(other) === machineOf(nodeId) ? heartbeat.loads : []))
    .reduce((sum, { bytes, indexBytes = 0 }) => sum + bytes + indexBytes, 0);
}
