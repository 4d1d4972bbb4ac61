/**
 * Which membership change comes next in a raft-mode cluster. Pure: the list of nodes, the configuration and what the
 * leader knows of its followers in, one change or none out. One change at a time; Raft refuses a second one anyway.
 *
 * A node joins as a learner under a raft id never used before, and becomes a voter when it has caught up. In the same
 * change the raft ids that its node id had before are taken out, so a dead voter is replaced in one step and the number of
 * voters never falls below what the cluster had.
 */
import type { Member, Members } from './members.js';

/** Voters beyond this number would only make commits slower; nodes that join above it stay learners. */
export const MAX_VOTERS = 7;

/** Fewer could not lose one. */
const LEAST_VOTERS = 3;

export interface PeerProgress {
  readonly raftId: number;
  /** Largest index known to be on its disk. */
  readonly match: number;
  readonly recentlyActive: boolean;
  /** How long this leader has heard nothing of it, as far as it was awake itself. */
  readonly silentMs: number;
}

export interface MembershipObservation {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /** Whether a joint configuration is in force. */
  readonly joint: boolean;
  readonly commit: number;
  /** Progress of the followers, learners included. */
  readonly progress: readonly PeerProgress[];
}

export interface MembershipChange {
  readonly changes: readonly { readonly type: 'add-voter' | 'add-learner' | 'remove'; readonly id: number }[];
  readonly added: readonly Member[];
}

/** Entries that a learner may still lack when it is promoted: what is under way in a busy cluster. */
const CAUGHT_UP_WITHIN = 512;

export function planPromotion(members: Members, observed: MembershipObservation): MembershipChange | undefined {
  if (observed.joint) return undefined;
  for (const learner of caughtUpLearners(members, observed)) {
    const replaced = idsOf(members, learner.nodeId).filter((id) => id !== learner.raftId);
    const votersAfter = observed.voters.filter((id) => !replaced.includes(id)).length + 1;
    if (votersAfter > mostVoters(members, observed)) continue;
    return {
      changes: [{ type: 'add-voter', id: learner.raftId }, ...replaced.map((id) => ({ type: 'remove', id }) as const)],
      added: [],
    };
  }
  return undefined;
}

/**
 * I16: who is silent for so long votes no more, so that those who live decide. Where there are as many votes as there may be, a learner that
 * has caught up votes instead. All in one change: with one dead voter less and another one left, no more nodes might fail than before.
 *
 * @param silentMs 0: everybody keeps its vote
 */
export function planDemotion(
  members: Members,
  observed: MembershipObservation,
  silentMs: number,
): MembershipChange | undefined {
  if (observed.joint || silentMs === 0) return undefined;
  const silent = observed.progress.filter(
    ({ raftId, silentMs: ms }) => observed.voters.includes(raftId) && ms >= silentMs,
  );
  const successors = caughtUpLearners(members, observed).slice(0, silent.length);
  const mayGo = Math.max(0, observed.voters.length + successors.length - LEAST_VOTERS);
  const demoted = silent.slice(0, mayGo);
  if (demoted.length === 0) return undefined;
  return {
    changes: [
      ...successors.map(({ raftId }) => ({ type: 'add-voter', id: raftId }) as const),
      ...demoted.map(({ raftId }) => ({ type: 'add-learner', id: raftId }) as const),
    ],
    added: [],
  };
}

/** Founders all vote, however many; and whoever takes the place of a voter makes them no more. */
function mostVoters({ founders }: Members, { voters }: MembershipObservation): number {
  return Math.max(MAX_VOTERS, founders.length, voters.length);
}

function caughtUpLearners({ list }: Members, observed: MembershipObservation): readonly Member[] {
  return observed.learners.flatMap((raftId) => {
    const member = list.find((known) => known.raftId === raftId);
    const progress = observed.progress.find((known) => known.raftId === raftId);
    if (member === undefined || progress === undefined || !progress.recentlyActive) return [];
    const hasCaughtUp = progress.match + CAUGHT_UP_WITHIN >= observed.commit && progress.match > 0;
    return hasCaughtUp ? [member] : [];
  });
}

/** Learners that were admitted under this name and never came are taken out in the same change. */
export function planAdmission(members: Members, learners: readonly number[], member: Member): MembershipChange {
  const neverCame = idsOf(members, member.nodeId).filter((id) => learners.includes(id));
  return {
    changes: [{ type: 'add-learner', id: member.raftId }, ...neverCame.map((id) => ({ type: 'remove', id }) as const)],
    added: [member],
  };
}

/** Undefined when nobody would be left to vote. */
export function planRemoval(members: Members, voters: readonly number[], nodeId: string): MembershipChange | undefined {
  const ids = idsOf(members, nodeId);
  if (voters.every((id) => ids.includes(id))) return undefined;
  return { changes: ids.map((id) => ({ type: 'remove', id })), added: [] };
}

function idsOf(members: Members, nodeId: string): number[] {
  return members.list.filter((member) => member.nodeId === nodeId).map((member) => member.raftId);
}
