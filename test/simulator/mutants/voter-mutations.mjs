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
    file: 'src/core/cluster/placement/balance.ts',
    find: 'const MACHINE_GAIN = 1e11;',
    put: 'const MACHINE_GAIN = 0;',
  },
  {
    name: 'promotion-ignores-zones',
    breaks: 'I130 d: no promotion lowers the tolerance of zone failures',
    scenario: 'a node joins one of three zones, which then fails',
    file: 'src/core/cluster/membership/membership-plan.ts',
    find: 'lowersTolerance(observed, voters) &&',
    put: 'false &&',
  },
  {
    name: 'votes-never-lapse',
    breaks: 'I49 f: a zone with half of the votes gives one up',
    scenario: 'one of three zones has half of the founders, and fails',
    file: 'src/core/cluster/membership/membership-plan.ts',
    find: 'if (after.zones <= before.zones) continue;',
    put: 'if (after.zones <= before.zones + 1) continue;',
  },
  {
    name: 'every-node-counts-as-the-largest',
    breaks: 'I130 a: a position moves only to a node with room for it',
    scenario: 'a smaller node joins a full cache',
    file: 'src/core/cluster/placement/observed-nodes.ts',
    find: 'const { limitBytes = Infinity, roomBytes, parityDisk } = observed.nodes.get(nodeId)?.heartbeat ?? {};',
    put: 'const [limitBytes, roomBytes, parityDisk] = [Infinity, Infinity, undefined];',
  },
  {
    name: 'shares-ignore-memory-limits',
    breaks: 'I19: a move evens out the positions per byte',
    scenario: 'a small node joins a large one and small ones',
    file: 'src/core/cluster/placement/balance.ts',
    find: 'size = Math.max(MIN_SIZE, sizeOf(nodeId))',
    put: 'size = 1',
  },
  {
    name: 'replacement-evicts',
    breaks: 'I130 c: only nodes with room replace one that is down',
    scenario: 'a node of a full cache stays down',
    file: 'src/core/cluster/placement/replacement-plan.ts',
    find: 'mayEvict: (holder: NodeId) => isRemoved(observed, holder)',
    put: 'mayEvict: () => true',
  },
];
