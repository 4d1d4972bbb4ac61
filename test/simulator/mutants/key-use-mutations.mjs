/** Lists the planted bugs in passing on the use of keys (docs/internals/eviction.md). */

const BREAKS = 'I100 c: use survives a planned change of the primary';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const KEY_USE_MUTATIONS = [
  {
    name: 'handover-reports-no-use',
    scenario: 'the primary of hot keys restarts, without a backlog',
    breaks: BREAKS,
    file: 'src/actors/ecc/hand-over.ts',
    find: 'if (this.reportedEpoch !== epoch) this.deps.reportUse();',
    put: '',
  },
  {
    name: 'leader-stops-with-its-marks',
    scenario: 'the leader that has served hot keys restarts',
    breaks: BREAKS,
    file: 'src/actors/raft-mode/raft-router.ts',
    find: 'this.maintenance.isLeaving = true;',
    put: '',
  },
  {
    name: 'image-loses-ages',
    scenario: 'a cluster with protected keys restarts',
    breaks: BREAKS,
    file: 'src/core/replication/codecs/image-codec.ts',
    find: 'adoptUse(store.table, some, false)',
    put: 'some',
  },
  {
    name: 'migration-drops-use',
    scenario: 'hot keys are reshaped',
    breaks: BREAKS,
    file: 'src/core/store/migration/record-import.ts',
    find: 'if (use !== undefined) values.use.setCredit(to, use.credit);',
    put: '',
  },
];
