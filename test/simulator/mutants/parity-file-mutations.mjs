/** Lists the planted bugs in the paging of parity shards (docs/internals/parity-on-disk.md). */

const PAGER = 'src/actors/ecc/disk/shard-pager.ts';
const READS = 'src/actors/ecc/disk/shard-reads.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const PARITY_FILE_MUTATIONS = [
  {
    name: 'changed-shard-counts-as-written',
    breaks: 'I210 a: a block is freed only for a copy of the same bytes',
    scenario: 'a shard changes while it is written back',
    file: PAGER,
    find: ' && shard.version === version',
    put: ' && !shard.isGone && version >= 0',
  },
  {
    name: 'loaded-shard-keeps-its-copy',
    breaks: 'I210: a shard that changes gives up the copy that it has loaded',
    scenario: 'a shard changes after it has been loaded',
    file: 'src/core/replication/paging/cached-shard.ts',
    find: '    if (this.isLoaded) this.setStored(undefined);\n',
    put: '',
  },
  {
    name: 'failed-write-frees-the-block',
    breaks: 'I210 a: a block is freed only for a flushed copy',
    scenario: 'a write-back fails',
    file: PAGER,
    find: 'if (error === undefined && shard.version',
    put: 'if (shard.version',
  },
  {
    name: 'load-passes-a-worker',
    breaks: 'I111 b: deferred changes are applied before a shard is loaded',
    scenario: 'a shard is loaded while a worker changes it',
    edits: [
      { file: READS, find: '      shard.owner?.catchUp(shard.number);\n', put: '' },
      { file: PAGER, find: '    for (const shard of batch) shard.owner?.catchUp(shard.number);\n', put: '' },
    ],
  },
  {
    name: 'load-is-not-verified',
    breaks: 'I210 b: a load is verified',
    scenario: 'a write-back reads wrong bytes',
    file: READS,
    find: 'hashBytes(block.bytes, shard.sizeBytes, 0) === stored.hash',
    put: 'hashBytes !== undefined',
  },
  {
    name: 'term-without-the-block',
    breaks: 'I210: a term has both parts of a shard',
    scenario: 'records are decoded from shards that are partly on disk',
    file: 'src/actors/recovery/shard-terms.ts',
    find: 'block === undefined ? 0 :',
    put: 'block === undefined || stored !== undefined ? 0 :',
  },
  {
    name: 'own-unread-shard-counts-as-absent',
    breaks: 'I210 c: a failed read proves nothing',
    scenario: 'the acting primary cannot read its shards',
    file: 'src/actors/recovery/degraded-reads.ts',
    find: "      if (!hasOwnShard) return 'unclear';\n",
    put: '',
  },
  {
    name: 'reply-without-the-unread-shard',
    breaks: 'I210 c: a holder that cannot read a shard does not answer',
    scenario: 'the other parity holder cannot read its shards',
    file: 'src/actors/ecc/local-group.ts',
    find: 'if (isWhole) this.sendShards',
    put: 'this.sendShards',
  },
  {
    name: 'detached-volume-resets-shards',
    breaks: 'I210 c: only a disk that otherwise works has bad sectors',
    scenario: 'the volume of a parity holder is detached',
    file: READS,
    find: 'this.successes > since',
    put: 'this.successes >= since',
  },
  {
    name: 'slots-of-an-image-are-reused',
    breaks: 'I211 a: an image refers to its slots until its file is replaced',
    scenario: 'power fails after the shards of an image have been written again',
    file: 'src/actors/ecc/disk/image-cutter.ts',
    find: 'replaceImage(group.id, next.cut.slots)',
    put: 'replaceImage(group.id, next.cut.slots.slice(-1))',
  },
  {
    name: 'slots-of-a-cut-are-reused',
    breaks: 'I211 a: an image refers to its slots from its cut on',
    scenario: 'shards are written again while their image is',
    edits: [
      {
        file: 'src/core/replication/codecs/image-writer.ts',
        find: 'slots.push(parity.cache.slots.retain(saved.stored))',
        put: 'slots.push(saved.stored)',
      },
      {
        file: 'src/core/replication/codecs/image-writer.ts',
        find: 'of slots.splice(0))',
        put: 'of slots.splice(0, 0))',
      },
    ],
  },
  {
    name: 'hung-parity-is-not-noticed',
    breaks: 'I212 e: a node whose parity files hang leaves its groups',
    scenario: 'reads of parity hang',
    file: PAGER,
    find: 'this.watchdogs.read, this.reads.oldest,',
    put: 'this.watchdogs.read, undefined,',
  },
];
