/** Lists the planted bugs in the containment of internal errors in ecc mode (docs/internals/containment.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const CONTAINMENT_MUTATIONS = [
  {
    name: 'interrupted-change-not-rolled-back',
    breaks: 'I164 a: a primary that restarts rolls back what is not in its log',
    scenario: 'a change is interrupted while m nodes are down',
    file: 'src/core/replication/recorded-store.ts',
    find: 'undoCommands(store, writer.commands(lengthBefore < 0 ? writer.length : lengthBefore));',
    put: 'undoCommands(store, writer.commands(0));',
  },
  {
    name: 'torn-store-restarted',
    breaks: 'I164: a primary whose store command was interrupted does not restart',
    scenario: 'a command of a primary is interrupted',
    file: 'src/core/replication/recorded-store.ts',
    find: 'this.isTorn || lengthBefore > writer.length',
    put: 'lengthBefore > writer.length',
  },
  {
    name: 'trigger-never-struck',
    breaks: 'I167 a: each error that interrupts a change is a strike',
    scenario: 'a key interrupts every change',
    file: 'src/actors/ecc/group-errors.ts',
    find: 'else if (culprit !== undefined || this.isRecurring())',
    put: 'else if (culprit === undefined && this.isRecurring())',
  },
  {
    name: 'suspect-journal-revoked-at-stop',
    breaks: 'I165: the journal of a suspect copy remains valid',
    scenario: 'the only copy of a partition becomes suspect at an acting primary',
    file: 'src/actors/ecc/local-groups.ts',
    find: 'replica.suspectPositions.length > 0 && isJournaled(id)',
    put: 'replica.suspectPositions.length < 0 && isJournaled(id)',
  },
  {
    name: 'turn-outside-the-boundary',
    breaks: 'I163: an error before any change fails only its request',
    scenario: 'a request fails before it gets its turn',
    file: 'src/actors/ecc/partition/partition-service.ts',
    find: 'this.deps.boundary.serve(pending, this.executeOrDefer);',
    put: 'if (!this.slowPath.maybeDefer(pending, this.executeNow)) this.executeNow(pending);',
  },
];
