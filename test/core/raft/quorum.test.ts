/** Tests the optimized computations of quorum.ts against simple ones that enumerate every case. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { majorityIndex, majorityVote, quorumIndex, quorumVote } from '../../../src/core/raft/quorum.js';

const ids = fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { maxLength: 7 });
const indexes = fc.array(fc.integer({ min: 0, max: 6 }), { minLength: 10, maxLength: 10 });
const votes = fc.array(fc.constantFrom(true, false, undefined), { minLength: 10, maxLength: 10 });
const lookup =
  <T>(list: readonly T[], fallback: T) =>
  (id: number): T =>
    list[id] ?? fallback;

/** The largest candidate that more than half of the voters have reached. */
function referenceMajorityIndex(voters: readonly number[], acknowledged: (id: number) => number): number {
  if (voters.length === 0) return Infinity;
  const reached = (index: number): boolean =>
    voters.filter((id) => acknowledged(id) >= index).length * 2 > voters.length;
  return Math.max(0, ...voters.map(acknowledged).filter(reached));
}

/** An election is won or lost only if the missing votes cannot change the result. */
function referenceMajorityVote(voters: readonly number[], vote: (id: number) => boolean | undefined): string {
  if (voters.length === 0) return 'won';
  const worst = voters.filter((id) => vote(id) === true).length * 2 > voters.length;
  const best = voters.filter((id) => vote(id) !== false).length * 2 > voters.length;
  if (worst) return 'won';
  return best ? 'pending' : 'lost';
}

describe('a majority', () => {
  it('has the same index as a naive count', () => {
    fc.assert(
      fc.property(ids, indexes, (voters, list) => {
        const index = lookup(list, 0);
        expect(majorityIndex(voters, index)).toBe(referenceMajorityIndex(voters, index));
      }),
    );
  });

  it('has the same result as a naive count', () => {
    fc.assert(
      fc.property(ids, votes, (voters, list) => {
        const vote = lookup(list, undefined);
        expect(majorityVote(voters, vote)).toBe(referenceMajorityVote(voters, vote));
      }),
    );
  });
});

describe('a joint quorum', () => {
  it('commits the index that both halves have, in either order', () => {
    fc.assert(
      fc.property(ids, ids, indexes, (voters, votersOutgoing, list) => {
        const index = lookup(list, 0);
        const expected = Math.min(referenceMajorityIndex(voters, index), referenceMajorityIndex(votersOutgoing, index));
        expect(quorumIndex({ voters, votersOutgoing }, index)).toBe(expected);
        expect(quorumIndex({ voters: votersOutgoing, votersOutgoing: voters }, index)).toBe(expected);
      }),
    );
  });

  it('is won by both halves and lost by one', () => {
    fc.assert(
      fc.property(ids, ids, votes, (voters, votersOutgoing, list) => {
        const vote = lookup(list, undefined);
        const halves = [referenceMajorityVote(voters, vote), referenceMajorityVote(votersOutgoing, vote)];
        const expected = halves.includes('lost') ? 'lost' : halves.includes('pending') ? 'pending' : 'won';
        expect(quorumVote({ voters, votersOutgoing }, vote)).toBe(expected);
      }),
    );
  });

  it('with an empty half equals the other half', () => {
    fc.assert(
      fc.property(ids, indexes, (voters, list) => {
        const index = lookup(list, 0);
        expect(quorumIndex({ voters, votersOutgoing: [] }, index)).toBe(majorityIndex(voters, index));
      }),
    );
  });
});
