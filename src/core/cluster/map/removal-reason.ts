/** Explains why the planner takes a member or a learner out of a group. The module is pure. */
import { type ClusterMap, type GroupMember, sameMember } from './cluster-map.js';
import { brokenLinksOf } from './link-failures.js';
import { exclusionOf, isSilent, isSucceededBy, type Observations, requestsLeave, silentMs } from './observations.js';

export interface RemovalReason {
  readonly text: string;
  /** Set if the removal counts towards a probation (I93). */
  readonly incident?: 'flapping' | 'link';
}

export function removalReason(map: ClusterMap, observed: Observations, member: GroupMember): RemovalReason {
  const { nodeId } = member;
  if (isSucceededBy(observed, member)) return { text: 'it has restarted' };
  if (requestsLeave(observed, member)) return { text: 'it is stopping, or its disk has failed' };
  if (observed.removing.has(nodeId) || observed.draining.has(nodeId)) return { text: 'it is leaving the cluster' };
  if (observed.suspects?.some((copy) => sameMember(copy, member)) === true)
    return { text: 'an internal error has made its copy suspect' };
  if (isSilent(observed, nodeId)) {
    const ms = silentMs(observed, nodeId);
    const wasLeaderStalled = observed.awakeSinceMs > Math.max(observed.leaderSinceMs, observed.nowMs - ms);
    return {
      text: `it has sent no heartbeat for ${Math.round(ms)} ms`,
      ...(!wasLeaderStalled && { incident: 'flapping' }),
    };
  }
  const exclusion = exclusionOf(observed, member);
  if (exclusion !== undefined) return { text: `it is slow or on probation (cause: ${exclusion.cause})` };
  const { peers, isVictim } = brokenLinksOf(map, observed, nodeId);
  // With a single link the victim may be the healthy end, so only a relapse keeps it out.
  const incident = peers.length > 1 ? 'link' : 'flapping';
  if (peers.length > 0) return { text: `its link to ${peers.join(', ')} is broken`, ...(isVictim && { incident }) };
  const isFull = observed.nodes.get(nodeId)?.heartbeat.refillPaused === true;
  return { text: isFull ? 'it has too little memory for the resync' : 'its copy of the group is incomplete' };
}
