/**
 * Computes majorities, and pairs of them under a joint configuration (Raft thesis, 4.3: both must agree). A quorum is
 * given as two lists of voter ids, the second of which is empty unless the configuration is joint.
 *
 * An empty majority agrees to everything. It never stands alone in a running group, and as the absent half of a joint
 * quorum it must defer to the other half.
 */

/** The voters of a configuration: the incoming ones and, in a joint configuration, the outgoing ones. */
export interface Quorum {
  readonly voters: readonly number[];
  readonly votersOutgoing: readonly number[];
}

export type VoteResult = 'pending' | 'lost' | 'won';

/**
 * Returns the largest index that a majority has acknowledged, or Infinity without voters. `acknowledged` returns 0 if
 * unknown.
 */
export function majorityIndex(voters: readonly number[], acknowledged: (id: number) => number): number {
  if (voters.length === 0) return Infinity;
  const ascending = voters.map(acknowledged).sort((a, b) => a - b);
  const majority = Math.floor(voters.length / 2) + 1;
  return ascending[voters.length - majority] ?? 0;
}

/** The largest index that both majorities have acknowledged. */
export function quorumIndex(quorum: Quorum, acknowledged: (id: number) => number): number {
  return Math.min(majorityIndex(quorum.voters, acknowledged), majorityIndex(quorum.votersOutgoing, acknowledged));
}

/** Returns the state of an election among `voters`. `vote` returns undefined for a voter that has not responded. */
export function majorityVote(voters: readonly number[], vote: (id: number) => boolean | undefined): VoteResult {
  if (voters.length === 0) return 'won';
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const answer = vote(id);
    if (answer === undefined) missing++;
    else if (answer) granted++;
  }
  const majority = Math.floor(voters.length / 2) + 1;
  if (granted >= majority) return 'won';
  return granted + missing >= majority ? 'pending' : 'lost';
}

/** Returns the state of a joint election: won if both majorities are won, and lost as soon as either is lost. */
export function quorumVote(quorum: Quorum, vote: (id: number) => boolean | undefined): VoteResult {
  const incoming = majorityVote(quorum.voters, vote);
  const outgoing = majorityVote(quorum.votersOutgoing, vote);
  if (incoming === outgoing) return incoming;
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending';
}
