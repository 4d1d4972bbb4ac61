/** Lists the planted bugs in the handling of damaged files and segments (directed/damage-scenarios.ts). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const DAMAGE_MUTATIONS = [
  {
    name: 'damaged-journal-counts-as-complete',
    breaks: 'I31: a journal that counts as complete has all that is committed',
    scenario: 'a journal is damaged before its last entries',
    file: 'src/core/replication/journal-replay.ts',
    find: '    this.firstFiles.clear();\n',
    put: '',
  },
  {
    name: 'failed-image-counts-as-written',
    breaks: 'I31: journal files are removed only after their image is on disk',
    scenario: 'an image cannot be written, and the power fails',
    file: 'src/actors/ecc/disk/image-cutter.ts',
    find: '    group.dropNext();\n    this.deps.watch.onFailure(error);',
    put: '    group.onImageCommitted(next);\n    this.deps.watch.onFailure(error);',
  },
  {
    name: 'kept-segment-trusted-unread',
    breaks: 'I12: a kept segment has the bytes that its primary sealed',
    scenario: 'a learner stops before it has used the segments that it kept',
    edits: [
      {
        file: 'src/core/replication/codecs/image-codec.ts',
        find: 'this.retained.add({ number, serial, checksum, bytes }, pool);',
        put: 'this.retained.add({ number, serial, checksum, bytes: bytes.fill(0, 100, 101) }, pool);',
      },
      {
        file: 'src/core/replication/resync/segment-candidates.ts',
        find: 'isSame && hashBytes(bytes, length, 0) === checksum && ',
        put: 'isSame && ',
      },
    ],
  },
  {
    name: 'corrupt-fold-recorded',
    breaks: 'I111 d: a segment that fails its checksum is owed',
    scenario: 'a bit flips in a segment that a worker is to fold',
    file: 'src/core/replication/deferred-folds.ts',
    find: 'if (!isIntact) corrupt.push(change);',
    put: "if (!isIntact && change.type !== 'fold') corrupt.push(change);",
  },
];
