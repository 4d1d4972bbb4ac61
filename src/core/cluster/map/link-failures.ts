/**
 * This module decides which node leaves when two live nodes cannot reach each other (docs/internals/replication.md,
 * "Broken links"). A link is broken if one end's Appends stay unacknowledged beyond linkTimeoutMs, or if one end has had
 * no connection to the other for long. The leader cannot see which end is faulty, only which has more broken links.
 *
 * I66: all groups remove the same end. Otherwise both ends would stay primary somewhere, neither could serve every key,
 * and neither could rejoin.
 */
import type { NodeId } from '../../../base/ids.js';
import {
  type ClusterMap,
  type Group,
  inSyncMember,
  kOf,
  learnersOf,
  membersOf,
  primaryOf,
  type GroupMember,
  type JoiningMember,
} from './cluster-map.js';
import { isAlive, isMemberAlive, type Observations } from './observations.js';

/**
 * A link counts as late after this share of the link timeout. The links of a faulty node time out in different
 * heartbeats, and the first report alone would blame both ends equally.
 */
const LATE_SHARE = 0.5;
/**
 * The link timeouts after which a missing connection counts, unless one end is already out of a group. After a healed
 * partition, a dial that was lost must time out before the next succeeds.
 */
const RECONNECT_TIMEOUTS = 2;
/** I94: a broken link must be found before the requests that wait for it time out. */
const MAX_LINK_FACTOR = 2;

export type LinkVictim =
  | { readonly type: 'learner'; readonly learner: JoiningMember }
  | { readonly type: 'member'; readonly member: GroupMember };

type Link = readonly [NodeId, NodeId];

interface LinkPlan {
  readonly broken: readonly Link[];
  /** One end of each broken link. */
  readonly victims: ReadonlySet<NodeId>;
  /** The victims that lack a connection. They leave all groups, also those that do not use the link. */
  readonly isolated: ReadonlySet<NodeId>;
}

const NO_PLAN: LinkPlan = { broken: [], victims: new Set(), isolated: new Set() };
/** The planner asks once for each group. */
const plans = new WeakMap<Observations, { readonly map: ClusterMap; readonly plan: LinkPlan }>();

/**
 * Chooses the node that leaves `group` because of broken links: a learner at the end of one, or else a victim. Reports
 * of late Appends do not count while the group's epoch is so recent that they may concern the previous one.
 */
export function linkVictim(map: ClusterMap, group: Group, observed: Observations): LinkVictim | undefined {
  const { broken, victims, isolated } = linkPlan(map, observed);
  if (broken.length === 0) return undefined;
  const isNewEpoch =
    observed.nowMs - (observed.epochsSinceMs[map.groups.indexOf(group)] ?? observed.nowMs) <
    observed.timings.linkTimeoutMs;
  const ends = isNewEpoch ? [] : linksOf(group, kOf(group)).flatMap((link) => (includesLink(broken, link) ? link : []));
  const learner = group.joining.find((joining) => ends.includes(joining.nodeId) && isMemberAlive(observed, joining));
  if (learner !== undefined) return { type: 'learner', learner };
  const [member] = [...victims]
    .filter((nodeId) => isolated.has(nodeId) || ends.includes(nodeId))
    .flatMap((nodeId) => inSyncMember(group, nodeId) ?? []);
  return member === undefined ? undefined : { type: 'member', member };
}

/** Returns whether the node must stay out of all groups, because it has no connection to a node that stays in. */
export function isIsolated(map: ClusterMap, observed: Observations, nodeId: NodeId): boolean {
  return linkPlan(map, observed).isolated.has(nodeId);
}

/** Returns the other ends of the node's late or broken links, and whether the node is the end that leaves. */
export function brokenLinksOf(
  map: ClusterMap,
  observed: Observations,
  nodeId: NodeId,
): { readonly peers: readonly NodeId[]; readonly isVictim: boolean } {
  const { victims } = linkPlan(map, observed);
  const ends = suspectLinks(observed)
    .filter((link) => link.includes(nodeId))
    .flat();
  return { peers: ends.filter((end) => end !== nodeId), isVictim: victims.has(nodeId) };
}

/** Returns whether one of the group's links at this node is reported broken, however recent the epoch is. */
export function hasBrokenLink(group: Group, k: number, observed: Observations, nodeId: NodeId): boolean {
  return primariesOf(group, k).some((other) => other !== nodeId && isLate(observed, [other, nodeId], 1));
}

/** Returns, for each isolated node, the primaries that it cannot reach. It must send its clients elsewhere. */
export function unreachablePrimaries(map: ClusterMap, observed: Observations): ReadonlyMap<NodeId, readonly NodeId[]> {
  const { broken, isolated } = linkPlan(map, observed);
  const primaries = new Set(isolated.size === 0 ? [] : map.groups.flatMap((group) => primariesOf(group, kOf(group))));
  const isUnreachable = (link: Link): boolean => includesLink(broken, link) && isDisconnected(observed, link, 0);
  const unreachableFrom = (nodeId: NodeId): NodeId[] =>
    [...primaries].filter((peer) => peer !== nodeId && isUnreachable([nodeId, peer]));
  return new Map([...isolated].map((nodeId) => [nodeId, unreachableFrom(nodeId).sort()]));
}

function linkPlan(map: ClusterMap, observed: Observations): LinkPlan {
  const known = plans.get(observed);
  if (known?.map === map) return known.plan;
  const plan = newLinkPlan(map, observed);
  plans.set(observed, { map, plan });
  return plan;
}

/** Covers the broken links greedily. */
function newLinkPlan(map: ClusterMap, observed: Observations): LinkPlan {
  const suspect = suspectLinks(observed);
  if (suspect.length === 0) return NO_PLAN;
  const outOfSyncRatios = new Map([...new Set(suspect.flat())].map((nodeId) => [nodeId, outOfSyncRatio(map, nodeId)]));
  const disconnected = suspect.filter((link) =>
    isDisconnected(observed, link, link.some((end) => outOfSyncRatios.get(end) !== 0) ? 1 : RECONNECT_TIMEOUTS),
  );
  const broken = suspect.filter((link) => disconnected.includes(link) || isLate(observed, link, 1));
  const victims = new Set<NodeId>();
  const isOpen = (link: Link): boolean => !link.some((end) => victims.has(end));
  // The first difference decides. An end that is out stays the victim, so that the choice does not flip.
  const faultScore = (nodeId: NodeId): readonly number[] => {
    const own = suspect.filter((link) => link.includes(nodeId));
    const peers = own.filter(isOpen).map(([a, b]) => (a === nodeId ? b : a));
    const out = outOfSyncRatios.get(nodeId) ?? 0;
    return [
      Number(out === 1 && disconnected.some((link) => isOpen(link) && link.includes(nodeId))),
      Number(observed.nodes.get(nodeId)?.heartbeat.leaving === true),
      Number(observed.excluded.has(nodeId)),
      peers.length,
      own.length,
      out,
      peers.filter((peer) => waitsFor(observed, peer, nodeId, LATE_SHARE) || lacksConnection(observed, peer, nodeId))
        .length,
    ];
  };
  for (let open = broken; open.length > 0; open = open.filter(isOpen)) {
    const ends = [...new Set(open.flat())].map((nodeId) => ({ nodeId, faultScore: faultScore(nodeId) }));
    const worst = ends.reduce((a, b) => {
      const difference = a.faultScore.map((value, i) => value - (b.faultScore[i] ?? 0)).find((each) => each !== 0);
      return (difference === undefined ? a.nodeId > b.nodeId : difference > 0) ? a : b;
    });
    victims.add(worst.nodeId);
  }
  return { broken, victims, isolated: new Set(disconnected.flat().filter((nodeId) => victims.has(nodeId))) };
}

/** Returns the links between live nodes that are late or have no connection, each once. Usually there are none. */
function suspectLinks(observed: Observations): readonly Link[] {
  const links: Link[] = [];
  for (const [nodeId, { heartbeat, disconnections }] of observed.nodes) {
    if (heartbeat.unacknowledged.length === 0 && disconnections === undefined) continue;
    for (const { nodeId: peer } of [...heartbeat.unacknowledged, ...(disconnections ?? [])]) {
      const link: Link = [nodeId, peer];
      const isSuspect = isLate(observed, link, LATE_SHARE) || isDisconnected(observed, link, 0);
      if (isSuspect && !includesLink(links, link)) links.push(link);
    }
  }
  return links;
}

function includesLink(links: readonly Link[], [a, b]: Link): boolean {
  return links.some((link) => link.includes(a) && link.includes(b));
}

/** Returns the share of the node's shard positions in which it is not in sync. A node without any costs nothing. */
function outOfSyncRatio({ groups }: ClusterMap, nodeId: NodeId): number {
  const held = groups.filter(({ holders }) => holders.includes(nodeId));
  return held.length === 0 ? 1 : held.filter((group) => inSyncMember(group, nodeId) === undefined).length / held.length;
}

function primariesOf(group: Group, k: number): readonly NodeId[] {
  return Array.from({ length: k }, (_, position) => primaryOf(group, position)?.nodeId ?? []).flat();
}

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

/** Returns whether both ends are alive and one has waited for the other's acknowledgement for so many link timeouts. */
function isLate(observed: Observations, [a, b]: Link, timeouts: number): boolean {
  if (!isAlive(observed, a) || !isAlive(observed, b)) return false;
  return waitsFor(observed, a, b, timeouts) || waitsFor(observed, b, a, timeouts);
}

function waitsFor(observed: Observations, from: NodeId, to: NodeId, timeouts: number): boolean {
  // A suspect copy acknowledges nothing, however good its link is.
  if (observed.suspects?.some((copy) => copy.nodeId === to && isMemberAlive(observed, copy)) === true) return false;
  const reported = observed.nodes.get(from)?.heartbeat.unacknowledged ?? [];
  return reported.some(({ nodeId, ageMs }) => nodeId === to && ageMs > timeouts * timeoutOf(observed, [from, to]));
}

/** Returns whether both ends are alive and one has had no connection to the other for so many link timeouts. */
function isDisconnected(observed: Observations, [a, b]: Link, timeouts: number): boolean {
  if (!isAlive(observed, a) || !isAlive(observed, b)) return false;
  const latestMs = observed.nowMs - timeouts * timeoutOf(observed, [a, b]);
  return lacksConnection(observed, a, b, latestMs) || lacksConnection(observed, b, a, latestMs);
}

/** Returns whether `from` has reported no connection to `to` since `latestMs` or earlier. */
function lacksConnection(observed: Observations, from: NodeId, to: NodeId, latestMs = Infinity): boolean {
  const reported = observed.nodes.get(from)?.disconnections ?? [];
  return reported.some((peer) => peer.nodeId === to && isMemberAlive(observed, peer) && peer.sinceMs <= latestMs);
}

/** Ends that are late with their heartbeats are late with all they do, and one within a long step is silent (I88 b). */
function timeoutOf({ nodes, timings }: Observations, link: Link): number {
  const silenceLimitMs = Math.max(...link.map((end) => nodes.get(end)?.silenceLimitMs ?? 0));
  const longStepMs = link.reduce((sum, end) => sum + (nodes.get(end)?.heartbeat.longStepMs ?? 0), 0);
  const factor = Math.min(MAX_LINK_FACTOR, silenceLimitMs / timings.heartbeatTimeoutMs);
  return Math.max(factor * timings.linkTimeoutMs, silenceLimitMs + timings.heartbeatMs) + longStepMs;
}
