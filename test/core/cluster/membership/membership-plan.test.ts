import { describe, expect, test } from 'vitest';
import { NO_LOCATION } from '../../../../src/core/cluster/membership/machines.js';
import {
  MAX_VOTERS,
  planAdmission,
  planDemotion,
  planExchange,
  planPromotion,
  planRemoval,
  type PeerProgress,
  type MembershipObservation,
} from '../../../../src/core/cluster/membership/membership-plan.js';
import { member, membersOf } from '../some-members.js';

const caughtUp = (raftId: number, changed: Partial<PeerProgress> = {}): PeerProgress => ({
  raftId,
  match: 1_000,
  recentlyActive: true,
  silentMs: 0,
  ...changed,
});
const observed = (changed: Partial<MembershipObservation> = {}): MembershipObservation => ({
  voters: [1, 2, 3],
  learners: [4],
  joint: false,
  commit: 1_000,
  progress: [caughtUp(4)],
  locationOf: () => NO_LOCATION,
  ...changed,
});
const four = membersOf([member(1), member(2), member(3), member(4)]);

describe('promotion', () => {
  test('promotes a learner that has caught up', () => {
    expect(planPromotion(four, observed())).toEqual({ changes: [{ type: 'add-voter', id: 4 }], added: [] });
  });

  test("removes the node's previous raft ids in the same change", () => {
    const replacing = membersOf([member(1), member(2), member(3), member(4, 'n2')]);
    expect(planPromotion(replacing, observed())?.changes).toEqual([
      { type: 'add-voter', id: 4 },
      { type: 'remove', id: 2 },
    ]);
  });

  test.each<[string, Partial<MembershipObservation>]>([
    ['another change is in progress', { joint: true }],
    ['its handshake is unknown', { locationOf: () => undefined }],
    ['it is an additional worker', { locationOf: () => ({ machine: 'n1', workers: 2, zone: 'a' }) }],
    ['there is no learner', { learners: [] }],
    ['it lacks more than what is in flight in a busy cluster', { progress: [caughtUp(4, { match: 400 })] }],
    ['nothing is known to be on its disk', { commit: 0, progress: [caughtUp(4, { match: 0 })] }],
    ['it is silent', { progress: [caughtUp(4, { recentlyActive: false })] }],
    ['the leader knows nothing of it', { progress: [] }],
    ['it is not listed', { learners: [9], progress: [caughtUp(9)] }],
  ])('waits while %s', (_, changed) => {
    expect(planPromotion(four, observed(changed))).toBeUndefined();
  });

  test('picks the next learner if the first cannot be promoted', () => {
    const five = membersOf([...four.list, member(5)]);
    const progress = [caughtUp(4, { recentlyActive: false }), caughtUp(5)];
    expect(planPromotion(five, observed({ learners: [4, 5], progress }))?.changes).toEqual([
      { type: 'add-voter', id: 5 },
    ]);
  });

  test('stops at the largest useful number of voters, but still replaces one of them', () => {
    const voters = Array.from({ length: MAX_VOTERS }, (_, i) => i + 1);
    const list = voters.map((raftId) => member(raftId));
    const at = observed({ voters, learners: [8], progress: [caughtUp(8)] });
    expect(planPromotion(membersOf([...list, member(8)]), at)).toBeUndefined();
    expect(planPromotion(membersOf([...list, member(8, 'n3')]), at)?.changes).toEqual([
      { type: 'add-voter', id: 8 },
      { type: 'remove', id: 3 },
    ]);
  });

  test('gives a founder that is back with an empty disk its vote again, however many founders vote', () => {
    const voters = Array.from({ length: MAX_VOTERS + 2 }, (_, i) => i + 1);
    const founders = voters.map((raftId) => member(raftId));
    const at = observed({ voters, learners: [10], progress: [caughtUp(10)] });
    expect(planPromotion(membersOf([...founders, member(10, 'n3')]), at)?.changes).toEqual([
      { type: 'add-voter', id: 10 },
      { type: 'remove', id: 3 },
    ]);
    expect(planPromotion(membersOf([...founders, member(10)]), at)).toBeUndefined();
  });
});

describe('a voter that is down for too long (I16)', () => {
  const WAIT_MS = 600_000;
  const silent = (raftId: number, silentMs = WAIT_MS) => caughtUp(raftId, { recentlyActive: false, silentMs });
  const votersOf = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
  const at = (voters: number, down: readonly number[], changed: Partial<MembershipObservation> = {}) =>
    observed({
      voters: votersOf(voters),
      learners: [],
      progress: votersOf(voters).map((id) => (down.includes(id) ? silent(id) : caughtUp(id))),
      ...changed,
    });
  const list = (count: number) => membersOf(votersOf(count).map((raftId) => member(raftId)));
  const changesOf = (voters: number, observation: MembershipObservation, waitMs = WAIT_MS) =>
    planDemotion(list(voters), observation, waitMs)?.changes;

  test('is demoted, with all others in one change', () => {
    expect(changesOf(6, at(6, [3]))).toEqual([{ type: 'add-learner', id: 3 }]);
    expect(changesOf(5, at(5, [2, 3]))).toEqual([
      { type: 'add-learner', id: 2 },
      { type: 'add-learner', id: 3 },
    ]);
  });

  test('keeps its vote until then, forever if that is disabled, and while another change is in progress', () => {
    const late = at(5, [], { progress: [silent(3, WAIT_MS - 1)] });
    expect(changesOf(5, late)).toBeUndefined();
    expect(changesOf(5, at(5, [3]), 0)).toBeUndefined();
    expect(changesOf(5, at(5, [3], { joint: true }))).toBeUndefined();
  });

  test('keeps its vote if fewer than three voters would remain', () => {
    expect(changesOf(3, at(3, [3]))).toBeUndefined();
    expect(changesOf(4, at(4, [3, 4]))).toEqual([{ type: 'add-learner', id: 3 }]);
  });

  test('passes its vote to a learner if the number of voters is at its maximum', () => {
    const seven = at(MAX_VOTERS, [3], { learners: [8] });
    const observation = { ...seven, progress: [...seven.progress, caughtUp(8)] };
    expect(planPromotion(list(8), observation)).toBeUndefined();
    expect(changesOf(8, observation)).toEqual([
      { type: 'add-voter', id: 8 },
      { type: 'add-learner', id: 3 },
    ]);
  });

  test('regains its vote on return, even with more than seven founders', () => {
    const voters = votersOf(9).filter((id) => id !== 3);
    const nine = membersOf(list(9).list, { founders: votersOf(9) });
    const rejoined = observed({ voters, learners: [3], progress: [caughtUp(3)] });
    expect(planPromotion(nine, rejoined)?.changes).toEqual([{ type: 'add-voter', id: 3 }]);
    expect(planDemotion(nine, rejoined, WAIT_MS)).toBeUndefined();
  });
});

describe('admission', () => {
  test('adds a learner with its name and addresses', () => {
    const three = membersOf([member(1), member(2), member(3)]);
    expect(planAdmission(three, [], member(4))).toEqual({
      changes: [{ type: 'add-learner', id: 4 }],
      added: [member(4)],
    });
  });

  test('keeps the voter that it will replace, so that the number of voters does not decrease', () => {
    const three = membersOf([member(1), member(2), member(3)]);
    expect(planAdmission(three, [], member(4, 'n2')).changes).toEqual([{ type: 'add-learner', id: 4 }]);
  });

  test('removes learners with the same name that were admitted but never joined', () => {
    const waiting = membersOf([member(1), member(2), member(3), member(4, 'n2'), member(5, 'n7')]);
    expect(planAdmission(waiting, [4, 5], member(6, 'n2')).changes).toEqual([
      { type: 'add-learner', id: 6 },
      { type: 'remove', id: 4 },
    ]);
  });
});

describe('removal', () => {
  test('removes every raft id of the name', () => {
    const replacing = membersOf([member(1), member(2), member(3), member(4, 'n2')]);
    expect(planRemoval(replacing, [1, 2, 3], 'n2')?.changes).toEqual([
      { type: 'remove', id: 2 },
      { type: 'remove', id: 4 },
    ]);
  });

  test('keeps the last voter', () => {
    expect(planRemoval(membersOf([member(1), member(2)]), [1], 'n1')).toBeUndefined();
    expect(planRemoval(membersOf([member(1), member(2)]), [1], 'n2')?.changes).toEqual([{ type: 'remove', id: 2 }]);
  });
});

describe('votes across zones', () => {
  const five = membersOf([1, 2, 3, 4, 5].map((id) => member(id)));
  /** @param zones One letter for each node, or a space if it states no zone. */
  const inZones = (zones: string, changed: Partial<MembershipObservation> = {}): MembershipObservation =>
    observed({
      learners: [4, 5],
      progress: [2, 3, 4, 5].map((id) => caughtUp(id)),
      locationOf: (id) => ({ ...NO_LOCATION, zone: zones.charAt(id - 1).trim() }),
      ...changed,
    });

  test('go first to the zone with the fewest', () => {
    expect(planPromotion(five, inZones('aabab'))?.changes).toEqual([{ type: 'add-voter', id: 5 }]);
  });

  test('do not grow into a zone that a voter whose handshake is unknown may share', () => {
    const { locationOf } = inZones('abcc');
    expect(
      planPromotion(four, observed({ locationOf: (id) => (id === 3 ? undefined : locationOf(id)) })),
    ).toBeUndefined();
  });

  test('stay in the zone of a silent voter if it has a learner', () => {
    const progress = [caughtUp(3, { recentlyActive: false, silentMs: 9 }), caughtUp(4), caughtUp(5)];
    expect(planDemotion(five, inZones('abcac', { progress }), 9)?.changes[0]).toEqual({ type: 'add-voter', id: 5 });
  });

  test('move from a follower of a crowded zone', () => {
    expect(planExchange(five, inZones('aabac'), 1)?.changes).toEqual([
      { type: 'add-voter', id: 5 },
      { type: 'add-learner', id: 2 },
    ]);
  });

  test.each([
    ['the zones differ by one', inZones('aabab')],
    ['a zone is unknown', inZones('aa ac')],
    ['another change is in progress', inZones('aabac', { joint: true })],
    ['a voter is silent', inZones('aabac', { progress: [caughtUp(2), caughtUp(5)] })],
  ])('do not move if %s', (_, observation) => {
    expect(planExchange(five, observation, 1)).toBeUndefined();
  });
});
