/**
 * Lists the bugs to inject into the state that running ecc mode nodes keep on disk (docs/internals/persistence.md, I31,
 * I32, I35, I36 and I38).
 */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const JOURNAL_MUTATIONS = [
  {
    name: 'acknowledged-before-the-flush',
    scenario: 'power fails while a replica flushes',
    breaks: 'I31: a replica acknowledges only what is flushed',
    file: 'src/core/replication/receiver.ts',
    find: 'if (log.ackableIndex >= matched) this.acknowledge(from, matched);',
    put: 'this.acknowledge(from, matched);',
  },
  {
    name: 'committed-before-the-flush',
    scenario: 'power fails while a primary flushes',
    breaks: 'I31: a primary commits what is flushed',
    file: 'src/core/replication/primary.ts',
    find: 'Math.min(log.ackableIndex, hasLearners',
    put: 'Math.min(log.lastIndex, hasLearners',
  },
  {
    name: 'learner-complete-before-its-image',
    breaks: 'I31: a learner is on its disk before it is in sync',
    file: 'src/core/replication/receiver.ts',
    find: 'this.isComplete && this.deps.journal?.mayComplete === false ?',
    put: 'this.isComplete && index < 0 ?',
  },
  {
    name: 'journal-whole-without-its-mark',
    breaks: 'I31: with everysec, a journal is complete only after a clean stop',
    file: 'src/actors/ecc/disk/journal.ts',
    find: 'isWhole: marksComplete }',
    put: 'isWhole: true }',
  },
  {
    name: 'shard-changed-under-its-image',
    scenario: 'a parity shard changes while its image is written',
    breaks: 'I31: an image is of one moment',
    file: 'src/core/replication/parity-shards.ts',
    find: 'shard.loan?.detach();',
    put: '',
  },
  {
    name: 'journal-trimmed-before-the-image',
    breaks: 'I31: entries stay until an image has them',
    file: 'src/actors/ecc/disk/checkpoints.ts',
    find: 'firstFile ?? next?.file ?? Infinity',
    put: 'next?.file ?? firstFile ?? Infinity',
  },
  {
    name: 'journal-given-up-by-an-old-map',
    breaks: 'I31: maps that name forgotten incarnations decide nothing',
    file: 'src/core/replication/journal-replay.ts',
    find: 'Math.max(finished.mapIndex, mapIndex)',
    put: 'finished.mapIndex',
  },
  {
    name: 'durable-by-the-primary-alone',
    breaks: 'I32: durable is what all members have flushed',
    file: 'src/core/replication/primary.ts',
    find: 'flushed = Math.min(flushed, peer.flushed);',
    put: '',
  },
  {
    name: 'versions-given-again',
    breaks: 'I32: no version is given twice',
    file: 'src/core/replication/primary.ts',
    find: 'return index + (this.configuration.undone ?? 0) * UNDONE_VERSIONS;',
    put: 'return index;',
  },
  {
    name: 'committed-despite-former-members',
    breaks: 'I35: nothing new is committed while former members are listed',
    file: 'src/core/replication/primary.ts',
    find: 'if (this.configuration.hasFormerMembers === true) index = Math.min(index, this.knownCommitted());',
    put: '',
  },
  {
    name: 'shutdown-image-not-adopted',
    scenario: 'power fails before the first image of a new journal',
    breaks: 'I36: a journal starts from the shutdown image',
    file: 'src/actors/ecc/restored-images.ts',
    find: '!(isResumed && tryAdopt(image, group))',
    put: 'true',
  },
  {
    name: 'hung-flush-unnoticed',
    breaks: 'I38: an overdue flush is a failed disk',
    file: 'src/actors/ecc/disk/checkpoints.ts',
    find: 'if (journal !== undefined) this.watchFlushes(journal);',
    put: '',
  },
  {
    name: 'answered-before-the-log-thread',
    breaks: 'I38: Raft answers only when the thread of its log has made the write durable',
    file: 'src/core/raft/write-behind-log.ts',
    find: 'return this.pending.at(-1)?.push(task) !== undefined;',
    put: 'return false;',
  },
];
