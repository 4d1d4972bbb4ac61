/** Lists the bugs to inject into the containment of failed entries in raft mode (docs/internals/containment.md). */

const RECOVERY = 'src/actors/raft-mode/store-recovery.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const VOID_WRITE_MUTATIONS = [
  {
    name: 'one-report-voids',
    breaks: 'I166: a write is void only if a majority has reported it',
    scenario: 'a leader fails once in an entry',
    file: 'src/core/cluster/containment/void-writes.ts',
    find: 'votes.length < majorityOf(voters.length)',
    put: 'votes.length < Math.min(1, majorityOf(voters.length))',
  },
  {
    name: 'single-voter-voids-at-once',
    breaks: 'I166: a single voter reports only a repetition',
    scenario: 'the only node fails once in an entry',
    file: RECOVERY,
    find: 'view.voters.length > 1 ||',
    put: 'view.voters.length > 0 ||',
  },
  {
    name: 'damaged-store-kept',
    breaks: 'I162: a rebuilt store does not depend on the damaged one',
    scenario: 'a leader fails once in an entry',
    file: 'src/actors/raft-mode/state-machine.ts',
    find: 'this.store.discard();',
    put: '',
  },
  {
    name: 'suspect-stops-acknowledging',
    breaks: 'I166 a: the control side of a suspect replica reaches the verdict',
    scenario: 'a write fails on every node, its key is removed, and the quarantine is lifted',
    file: 'src/actors/raft-mode/control-submitter.ts',
    find: 'this.skippedIndex = index;',
    put: 'this.skippedIndex = 0 * index;',
  },
  {
    name: 'suspect-leader-stays',
    breaks: 'I166 a: a suspect leader hands over',
    scenario: 'a write keeps failing on the leader alone',
    file: RECOVERY,
    find: 'if (handOverTo.length > 0)',
    put: 'if (handOverTo.length < 0)',
  },
  {
    name: 'void-write-stays-applied',
    breaks: 'I166 c: a replica that has applied a void write rebuilds its store',
    scenario: 'a write fails on all nodes but the leader',
    file: RECOVERY,
    find: 'index <= stateMachine.appliedIndex',
    put: 'index < 0',
  },
  {
    name: 'void-upload-stays',
    breaks: 'I26: the upload of a void write is dropped',
    scenario: 'the pieces and the end of uploads fail, and one key of a transaction',
    file: 'src/actors/raft-mode/write-path.ts',
    find: 'isContained(replies[0])',
    put: 'isContained(undefined)',
  },
  {
    name: 'maintenance-pause-not-logged',
    breaks: 'I166 d: the leader logs the quarantine of maintenance',
    scenario: 'maintenance fails on every node',
    file: 'src/actors/raft-mode/log-maintenance.ts',
    find: 'pausesMaintenance: this.deps.isQuarantined(),',
    put: '',
  },
];
