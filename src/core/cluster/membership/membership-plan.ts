/**
 * This module plans the next Raft membership change. It is pure: it takes the member list, the configuration and the
 * leader's knowledge of its followers, and returns at most one change. Changes are made one at a time; Raft would
 * refuse a second one anyway.
 *
 * A node joins as a learner under a Raft id that has never been used, and becomes a voter when it has caught up, unless
 * that lowers the tolerance of zone failures. The same change removes the earlier Raft ids of its node id, so a dead
 * voter is replaced in one step and the number of voters never drops. A machine has one vote, and votes are spread over
 * zones (docs/internals/raft.md, I49).
 */
import {
  type Domains,
  isLower,
  type LayoutGroup,
  type Tolerance,
  toleranceOf,
  widestGroup,
} from '../placement/layout.js';
import { isAdditionalWorker, type Location } from './machines.js';
import type { Member, Members } from './members.js';

/** The maximum number of voters. More would only slow commits down, so further nodes stay learners. */
export const MAX_VOTERS = 7;

/** The minimum number of voters. Fewer could not tolerate a failure. */
const MIN_VOTERS = 3;

export interface PeerProgress {
  readonly raftId: number;
  /** The largest index known to be on the follower's disk. */
  readonly match: number;
  readonly recentlyActive: boolean;
  /**
   * How long the leader has not heard from the follower, counting only time in which the leader itself was not stalled.
   */
  readonly silentMs: number;
}

export interface MembershipObservation {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Whether a joint configuration is in force. */
  readonly joint: boolean;
  readonly commit: number;
  /** The progress of the followers, including learners. */
  readonly progress: readonly PeerProgress[];
  /** Returns where a member runs, or undefined if the leader has not seen its handshake. */
  readonly locationOf: (raftId: number) => Location | undefined;
  /** The number of failures that the erasure code tolerates, if there is one. */
  readonly toleratedFailures?: number | undefined;
  /** The groups of ecc mode. */
  readonly groups?: readonly LayoutGroup[] | undefined;
}

interface Candidate {
  readonly raftId: number;
  readonly nodeId: string;
}

/** The part of the member list that decides who votes. */
interface Electorate extends Pick<Members, 'founders'> {
  readonly list: readonly Candidate[];
}

export interface MembershipChange {
  readonly changes: readonly { readonly type: 'add-voter' | 'add-learner' | 'remove'; readonly id: number }[];
  readonly added: readonly Member[];
}

/**
 * The number of entries that a learner may still lack when it is promoted, which is what a busy cluster has in flight.
 */
const CAUGHT_UP_WITHIN = 512;

/**
 * Plans the promotion of a learner that lowers no tolerance (I130), or else of two. For example, a second node in one of
 * three zones stays a learner until another zone has a second node too.
 */
export function planPromotion(members: Electorate, observed: MembershipObservation): MembershipChange | undefined {
  if (observed.joint) return undefined;
  const learners = candidates(members, observed, observed.voters);
  const max = maxVoters(members, observed);
  const pairs =
    observed.voters.length + 2 > max ? [] : learners.flatMap((a, i) => learners.slice(i + 1).map((b) => [a, b]));
  for (const promoted of [...learners.map((learner) => [learner]), ...pairs]) {
    const added = promoted.map(({ raftId }) => raftId);
    const replaced = promoted.flatMap(({ nodeId }) => idsOf(members, nodeId)).filter((id) => !added.includes(id));
    const voters = [...observed.voters.filter((id) => !replaced.includes(id)), ...added];
    if (voters.length > max || (lowersTolerance(observed, voters) && !isNeededForCode(members, observed, voters)))
      continue;
    return {
      changes: [
        ...added.map((id) => ({ type: 'add-voter', id }) as const),
        ...replaced.map((id) => ({ type: 'remove', id }) as const),
      ],
      added: [],
    };
  }
  return undefined;
}

/** Returns whether these voters tolerate less than the present ones, now or once all of them are up. */
function lowersTolerance(observed: MembershipObservation, voters: readonly number[]): boolean {
  const isActive = (id: number): boolean =>
    observed.progress.find(({ raftId }) => raftId === id)?.recentlyActive !== false;
  const isLowerWith = (seen: MembershipObservation, isUp?: (id: number) => boolean): boolean =>
    isLower(toleranceOfVoters(seen, voters, isUp), toleranceOfVoters(seen, observed.voters, isUp));
  if (isLowerWith(observed, isActive)) return true;
  // A successor of a dead voter adds a vote, whatever its zone.
  if (voters.length <= observed.voters.length) return false;
  // A voter whose handshake a new leader has not seen may share the zone of a promoted one.
  const { locationOf } = observed;
  const guesses = voters
    .filter((id) => !observed.voters.includes(id))
    .map((added) => ({ ...observed, locationOf: (id: number) => locationOf(id) ?? locationOf(added) }));
  return [observed, ...guesses].some((seen) => isLowerWith(seen));
}

/**
 * Returns whether the code needs these voters to tolerate its m failures, in zones that no group of that code could
 * survive anyway. Only a reshape that an operator has asked for leads there.
 */
function isNeededForCode(members: Electorate, observed: MembershipObservation, voters: readonly number[]): boolean {
  const { toleratedFailures: m = 0 } = observed;
  const before = toleranceOfVoters(observed, observed.voters).nodes;
  if (before >= m || toleranceOfVoters(observed, voters).nodes <= before) return false;
  const machines = members.list.map(({ raftId, nodeId }) => {
    const location = observed.locationOf(raftId);
    return { zone: location?.zone ?? `unseen ${nodeId}`, machine: location?.machine || nodeId };
  });
  // A group with several workers of one machine may survive a zone nevertheless.
  return widestGroup(machines, m, 1) <= 2 * m && zonesOfShards(members, observed) === 0;
}

/** Returns how many zones may fail as far as the shards are concerned, once all their holders are in sync. */
function zonesOfShards({ list }: Electorate, { groups = [], locationOf }: MembershipObservation): number {
  const zones = new Map(list.map(({ raftId, nodeId }) => [nodeId, locationOf(raftId)?.zone]));
  const locate = (nodeId: string): Domains => ({ machine: nodeId, zone: zones.get(nodeId) ?? `unseen ${nodeId}` });
  const tolerated = groups.map(
    ({ k, holders }) =>
      toleranceOf(
        holders.filter((nodeId) => zones.has(nodeId)),
        k,
        locate,
      ).zones,
  );
  return groups.length === 0 ? 0 : Math.min(...tolerated);
}

/**
 * While some node states no zone, all count as one. A voter whose handshake the leader has not seen is alone in its
 * own.
 */
function toleranceOfVoters(
  { locationOf }: MembershipObservation,
  voters: readonly number[],
  isUp: (raftId: number) => boolean = () => true,
): Tolerance {
  const locate = (id: number): Domains => ({ machine: `${id}`, zone: locationOf(id)?.zone ?? `unseen ${id}` });
  const tolerance = toleranceOf(voters.filter(isUp), Math.floor(voters.length / 2) + 1, locate);
  return voters.some((id) => locationOf(id)?.zone === '') ? { ...tolerance, zones: 0 } : tolerance;
}

/**
 * Plans the demotion of voters that have been silent for too long, so that the live nodes decide (I16). If the number
 * of voters is at its maximum, a learner that has caught up takes over the vote. Everything happens in one change,
 * because removing one dead voter while another remains would not improve fault tolerance.
 *
 * @param silentMs The silence after which a voter is demoted; 0 disables demotion.
 */
export function planDemotion(
  members: Electorate,
  observed: MembershipObservation,
  silentMs: number,
): MembershipChange | undefined {
  if (observed.joint || silentMs === 0) return undefined;
  const silent = observed.progress.filter(
    ({ raftId, silentMs: ms }) => observed.voters.includes(raftId) && ms >= silentMs,
  );
  const staying = observed.voters.filter((id) => !silent.some(({ raftId }) => raftId === id));
  const successors = candidates(members, observed, staying).slice(0, silent.length);
  const removable = Math.max(0, observed.voters.length + successors.length - MIN_VOTERS);
  const demoted = silent.slice(0, removable);
  if (demoted.length === 0) return undefined;
  return {
    changes: [
      ...successors.map(({ raftId }) => ({ type: 'add-voter', id: raftId }) as const),
      ...demoted.map(({ raftId }) => ({ type: 'add-learner', id: raftId }) as const),
    ],
    added: [],
  };
}

/**
 * Plans to take a vote from the zone with the most voters. It goes to a zone with at least two fewer (I49 d). If no
 * learner is there, votes lapse instead, provided that another zone may then fail (I49 f).
 */
export function planExchange(
  members: Electorate,
  observed: MembershipObservation,
  leader: number,
): MembershipChange | undefined {
  const { voters, progress, joint } = observed;
  if (joint || voters.some((id) => zoneOf(observed, id) === '')) return undefined;
  const followers = voters.filter((id) => id !== leader);
  if (!followers.every((id) => progress.some(({ raftId, recentlyActive }) => raftId === id && recentlyActive)))
    return undefined;
  const votesAt = (raftId: number): number => votesInZoneOf(observed, voters, raftId);
  const [crowdedVoter] = followers.sort((a, b) => votesAt(b) - votesAt(a));
  if (crowdedVoter === undefined) return undefined;
  const learner = candidates(members, observed, voters).find(({ raftId }) => zoneOf(observed, raftId) !== '');
  if (learner === undefined || votesAt(crowdedVoter) < votesAt(learner.raftId) + 2)
    return planLapse(members, observed, followers);
  return {
    changes: [
      { type: 'add-voter', id: learner.raftId },
      { type: 'add-learner', id: crowdedVoter },
    ],
    added: [],
  };
}

/**
 * The remaining voters tolerate as many node failures as before. They may tolerate only as many as the code does, if the
 * shards survive the zone failures that they gain.
 */
function planLapse(
  members: Electorate,
  observed: MembershipObservation,
  followers: readonly number[],
): MembershipChange | undefined {
  const before = toleranceOfVoters(observed, observed.voters);
  const minNodes = Math.min(before.nodes, observed.toleratedFailures ?? Infinity);
  for (let { voters } = observed; voters.length > MIN_VOTERS;) {
    const votesAt = (raftId: number): number => votesInZoneOf(observed, voters, raftId);
    const [crowdedVoter] = followers.filter((id) => voters.includes(id)).sort((a, b) => votesAt(b) - votesAt(a));
    voters = voters.filter((id) => id !== crowdedVoter);
    const after = toleranceOfVoters(observed, voters);
    if (after.nodes < minNodes) break;
    if (after.zones <= before.zones) continue;
    if (after.nodes < before.nodes && zonesOfShards(members, observed) <= before.zones) break;
    const demoted = observed.voters.filter((id) => !voters.includes(id));
    return { changes: demoted.map((id) => ({ type: 'add-learner', id })), added: [] };
  }
  return undefined;
}

/** Plans the most urgent of the three changes above. */
export function planVotes(
  members: Electorate,
  observed: MembershipObservation,
  leader: number,
  silentMs: number,
): MembershipChange | undefined {
  return (
    planPromotion(members, observed) ??
    planDemotion(members, observed, silentMs) ??
    planExchange(members, observed, leader)
  );
}

/** Returns the learners that may become voters now, beginning with the zones that have the fewest of `voters`. */
function candidates(
  members: Electorate,
  observed: MembershipObservation,
  voters: readonly number[],
): readonly Candidate[] {
  const mayVote = ({ raftId, nodeId }: Candidate): boolean => {
    const location = observed.locationOf(raftId);
    return location !== undefined && !isAdditionalWorker(nodeId, location);
  };
  return caughtUpLearners(members, observed)
    .filter(mayVote)
    .sort((a, b) => votesInZoneOf(observed, voters, a.raftId) - votesInZoneOf(observed, voters, b.raftId));
}

function votesInZoneOf(observed: MembershipObservation, voters: readonly number[], raftId: number): number {
  return voters.filter((id) => zoneOf(observed, id) === zoneOf(observed, raftId)).length;
}

function zoneOf({ locationOf }: MembershipObservation, raftId: number): string {
  return locationOf(raftId)?.zone ?? '';
}

/**
 * Returns the maximum number of voters. All founders vote, however many there are, and replacing a voter does not
 * increase the count. The voters tolerate as many failures as the code does, which a reshape may have raised.
 */
function maxVoters({ founders }: Electorate, { voters, toleratedFailures = 0 }: MembershipObservation): number {
  return Math.max(MAX_VOTERS, founders.length, voters.length, 2 * toleratedFailures + 1);
}

function caughtUpLearners({ list }: Electorate, observed: MembershipObservation): readonly Candidate[] {
  return observed.learners.flatMap((raftId) => {
    const member = list.find((known) => known.raftId === raftId);
    const progress = observed.progress.find((known) => known.raftId === raftId);
    if (member === undefined || progress === undefined || !progress.recentlyActive) return [];
    const hasCaughtUp = progress.match + CAUGHT_UP_WITHIN >= observed.commit && progress.match > 0;
    return hasCaughtUp ? [member] : [];
  });
}

/**
 * Plans the admission of a node as a learner. The same change removes learners that were admitted under this name and
 * never appeared.
 */
export function planAdmission(members: Members, learners: readonly number[], member: Member): MembershipChange {
  const staleLearners = idsOf(members, member.nodeId).filter((id) => learners.includes(id));
  return {
    changes: [
      { type: 'add-learner', id: member.raftId },
      ...staleLearners.map((id) => ({ type: 'remove', id }) as const),
    ],
    added: [member],
  };
}

/** Plans the removal of a node. Returns undefined if no voter would remain. */
export function planRemoval(members: Members, voters: readonly number[], nodeId: string): MembershipChange | undefined {
  const ids = idsOf(members, nodeId);
  if (voters.every((id) => ids.includes(id))) return undefined;
  return { changes: ids.map((id) => ({ type: 'remove', id })), added: [] };
}

function idsOf(members: Electorate, nodeId: string): number[] {
  return members.list.filter((member) => member.nodeId === nodeId).map((member) => member.raftId);
}
