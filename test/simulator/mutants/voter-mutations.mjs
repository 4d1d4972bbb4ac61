/** Lists the bugs to inject into the choice of voters, and into placement over machines (docs/internals/raft.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const VOTER_MUTATIONS = [
  {
    name: 'every-worker-votes',
    breaks: 'I49 a: an additional worker is never promoted',
    scenario: 'a machine fails with all its workers',
    file: 'src/core/cluster/membership/membership-plan.ts',
    find: ' && !isAdditionalWorker(nodeId, location)',
    put: '',
  },
  {
    name: 'votes-stay-in-crowded-zone',
    breaks: 'I49 d: a zone with two voters more gives one up',
    scenario: 'a node returns to a zone with few voters',
    file: 'src/core/cluster/membership/membership-plan.ts',
    find: 'votesAt(learner.raftId) + 2',
    put: 'votesAt(learner.raftId) + 3',
  },
  {
    name: 'moves-ignore-machines',
    breaks: 'I19: the holders of a group are spread over machines',
    scenario: 'a machine fails with all its workers',
    file: 'src/core/cluster/placement/move-plan.ts',
    find: 'const MACHINE_GAIN = 1e11;',
    put: 'const MACHINE_GAIN = 0;',
  },
];
