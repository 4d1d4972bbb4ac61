/**
 * This module decides when the map starts and stops listing a former member (docs/internals/persistence.md, I35). It is
 * pure.
 *
 * A node that hands over before it shuts down is out of sync, but its image has every committed entry until the group
 * is written to. The list records this: primaries commit nothing new while it is not empty, so the first write has to
 * clear it through Raft.
 */
import type { Heartbeat } from '../leases/heartbeat.js';
import { isOnDisk, reportedCopyOf } from '../loss/saved-copies.js';
import {
  departedMembers,
  formerMember,
  type Group,
  type GroupMember,
  inSyncMember,
  neededMembers,
} from './cluster-map.js';
import type { MapCommand, Succession } from './map-commands.js';
import { isSucceededBy, isRemoved, isMemberAlive, type Observations } from './observations.js';

/** Returns the command that removes a live member that has asked to leave. */
export function planDeparture({ id, epoch }: Group, observed: Observations, member: GroupMember): MapCommand {
  const { nodes, removing } = observed;
  const keepsCopy = nodes.get(member.nodeId)?.heartbeat.keepsCopy === true && !removing.has(member.nodeId);
  return { type: 'remove', group: id, epoch, member, ...(keepsCopy && { keepsCopy }) };
}

/**
 * Returns the former members after these successions. An incarnation that has left only a shutdown image is listed (I36
 * a).
 */
export function formerAfter(
  group: Group,
  observed: Observations,
  successions: readonly Succession[],
): readonly GroupMember[] {
  return group.holders.flatMap((nodeId) => {
    const listed = formerMember(group, nodeId) ?? [];
    const member = successions.find((succession) => succession.member.nodeId === nodeId)?.member;
    if (member === undefined) return listed;
    if (reportedCopyOf(observed, group, member)?.isJournaled === false) return member;
    return inSyncMember(group, nodeId) === undefined ? [] : listed;
  });
}

/** Forgets all former members if a commit waits. Otherwise it forgets only those whose successors no longer depend on the listing. */
export function planFormerRemoval(group: Group, k: number, observed: Observations): MapCommand | undefined {
  const { id, epoch, former } = group;
  if (former === undefined || !hasEnoughInSync(group, k, observed)) return undefined;
  const heartbeats = liveHeartbeats(group, observed);
  const isAdopting = heartbeats.some(
    ({ resumes, adopting }) => adopting.includes(id) || resumes.some((member) => member.group === id),
  );
  if (isAdopting) return undefined;
  const isAwaited = heartbeats.some(({ commitsWaiting }) => commitsWaiting.includes(id));
  const isReplaced = ({ nodeId }: GroupMember): boolean => heartbeats.some((heartbeat) => heartbeat.nodeId === nodeId);
  const members = isAwaited ? former : former.filter(isReplaced);
  return members.length === 0 ? undefined : { type: 'forget-former', group: id, epoch, members };
}

/** Whether enough members in sync are running. Otherwise the image of a former member may be what saves the group. */
export function hasEnoughInSync(group: Group, k: number, observed: Observations): boolean {
  return liveHeartbeats(group, observed).length >= neededMembers(group, k);
}

/** Returns the departed members whose nodes have come back with their copies, or may still do so. */
export function departedThatMayReturn(group: Group, observed: Observations): readonly GroupMember[] {
  return departedMembers(group).filter((member) => mayReturn(observed, group, member));
}

/** Returns whether the member is running, is only silent, or has left a complete copy on its node's disk. */
export function mayReturn(observed: Observations, group: Group, member: GroupMember): boolean {
  const isOver = isSucceededBy(observed, member) && !isOnDisk(observed, group, member);
  return !isOver && !isRemoved(observed, member.nodeId);
}

function liveHeartbeats({ inSync }: Group, observed: Observations): readonly Heartbeat[] {
  return inSync.flatMap((member) =>
    isMemberAlive(observed, member) ? (observed.nodes.get(member.nodeId)?.heartbeat ?? []) : [],
  );
}
