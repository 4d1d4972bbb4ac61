/**
 * This module decides which node leaves when two live nodes cannot reach each other (docs/internals/replication.md),
 * that is, when one's Appends stay unacknowledged by the other beyond linkTimeoutMs. The leader cannot see which end is
 * faulty, only which end has more broken links.
 */
import type { NodeId } from '../../base/ids.js';
import { inSyncMember, learnersOf, membersOf, primaryOf, type ClusterMap, type Group } from './cluster-map.js';
import type { GroupMember, JoiningMember } from './cluster-map.js';
import { asksToLeave, isAlive, lives, primaryRoles, type Observations } from './observations.js';

/**
 * A link counts as late after this share of the link timeout. The links of a faulty node time out in different
 * heartbeats, and the first report alone would blame both ends equally.
 */
const LATE_SHARE = 0.5;

export type LinkVictim =
  | { readonly type: 'learner'; readonly learner: JoiningMember }
  | { readonly type: 'member'; readonly member: GroupMember };

/**
 * Chooses the node that leaves `group` because of broken links. The order of preference is a learner, an end that has
 * asked to leave (as after a disk failure), the end with the larger share of late links, the end that is primary for
 * fewer partitions, and the end at the higher position.
 *
 * Returns undefined while no link that the group uses is broken, or while its epoch is so recent that reports may
 * concern the previous one.
 */
export function linkVictim(map: ClusterMap, group: Group, observed: Observations): LinkVictim | undefined {
  const isYoung =
    observed.nowMs - (observed.epochsSinceMs[group.id] ?? observed.nowMs) < observed.timings.linkTimeoutMs;
  if (isYoung || !hasWaiter(observed)) return undefined;
  const ends = linksOf(group, map.k)
    .filter(([a, b]) => isBroken(observed, a, b))
    .flat();
  // Whose share is larger takes all links of the cluster.
  if (ends.length === 0) return undefined;
  const learner = group.joining.find((joining) => ends.includes(joining.nodeId) && lives(observed, joining));
  if (learner !== undefined) return { type: 'learner', learner };

  const links = uniqueLinks(map);
  const rank = (member: GroupMember): readonly [number, number, number, number] => [
    asksToLeave(observed, member) ? 0 : 1,
    -lateShare(observed, links, member.nodeId),
    primaryRoles(group, map.k, member),
    -group.holders.indexOf(member.nodeId),
  ];
  const candidates = ends.flatMap((nodeId) => inSyncMember(group, nodeId) ?? []);
  const [first] = candidates
    .map((member) => ({ member, rank: rank(member) }))
    .toSorted(
      (a, b) => a.rank[0] - b.rank[0] || a.rank[1] - b.rank[1] || a.rank[2] - b.rank[2] || a.rank[3] - b.rank[3],
    );
  return first === undefined ? undefined : { type: 'member', member: first.member };
}

/** Returns whether one of the group's links at this node is reported broken, however recent the epoch is. */
export function hasBrokenLink(group: Group, k: number, observed: Observations, nodeId: NodeId): boolean {
  return group.holders.some((other) => {
    const isPrimary = Array.from({ length: k }, (_, position) => primaryOf(group, position)?.nodeId).includes(other);
    return isPrimary && other !== nodeId && isBroken(observed, other, nodeId);
  });
}

type Link = readonly [NodeId, NodeId];

/** Returns the links from each primary of the group to every other member and learner of its partitions. */
function linksOf(group: Group, k: number): readonly Link[] {
  const links: Link[] = [];
  for (let position = 0; position < k; position++) {
    const primary = primaryOf(group, position);
    if (primary === undefined) continue;
    for (const { nodeId } of [...membersOf(group, k, position), ...learnersOf(group, k, position)]) {
      if (nodeId !== primary.nodeId) links.push([primary.nodeId, nodeId]);
    }
  }
  return links;
}

/** Returns each pair of nodes that has a link in some group, without duplicates. */
function uniqueLinks({ groups, k }: ClusterMap): readonly Link[] {
  const byEnds = new Map<string, Link>();
  for (const [a, b] of groups.flatMap((group) => linksOf(group, k))) {
    const link: Link = a < b ? [a, b] : [b, a];
    byEnds.set(link.join(' '), link);
  }
  return [...byEnds.values()];
}

/** Returns whether any link can be broken at all. Usually none is, and the links need not be examined. */
function hasWaiter({ nodes, timings }: Observations): boolean {
  for (const { heartbeat } of nodes.values()) {
    if (heartbeat.unacknowledged.some(({ ageMs }) => ageMs > timings.linkTimeoutMs)) return true;
  }
  return false;
}

/** Returns whether both ends are alive and one has waited too long for the other. */
function isBroken(observed: Observations, a: NodeId, b: NodeId, shareOfTimeout = 1): boolean {
  if (!isAlive(observed, a) || !isAlive(observed, b)) return false;
  return waitsFor(observed, a, b, shareOfTimeout) || waitsFor(observed, b, a, shareOfTimeout);
}

function waitsFor({ nodes, timings }: Observations, from: NodeId, to: NodeId, shareOfTimeout: number): boolean {
  const reported = nodes.get(from)?.heartbeat.unacknowledged ?? [];
  // Ends that are late with their heartbeats are late with all they do.
  const silenceLimitMs = Math.max(...[from, to].map((end) => nodes.get(end)?.silenceLimitMs ?? 0));
  const limitMs = (timings.linkTimeoutMs * silenceLimitMs) / timings.heartbeatTimeoutMs;
  return reported.some(({ nodeId, ageMs }) => nodeId === to && ageMs > limitMs * shareOfTimeout);
}

/** Returns the share of the node's links to live nodes that are late, over all groups. */
function lateShare(observed: Observations, links: readonly Link[], nodeId: NodeId): number {
  const mine = links.filter(([a, b]) => (a === nodeId || b === nodeId) && isAlive(observed, a) && isAlive(observed, b));
  return mine.filter(([a, b]) => isBroken(observed, a, b, LATE_SHARE)).length / Math.max(1, mine.length);
}
