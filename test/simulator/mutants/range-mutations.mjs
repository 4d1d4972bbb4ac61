/** Lists the bugs to inject into range reads (docs/internals/recovery.md, I58). */

const RANGE_READS = 'src/actors/recovery/range-reads.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const RANGE_MUTATIONS = [
  {
    name: 'expired-string-removed-without-fragments',
    breaks: 'I159: a request fetches the fragments of the expired string that it removes',
    file: 'src/core/store/records-needed.ts',
    find: 'return needed.size > 0 ? needed : neededForRemains(store, request.key, timeMs);',
    put: `if (request.type === 'inspect' || request.type === 'change-hash') return needed;
  return needed.size > 0 ? needed : neededForRemains(store, request.key, timeMs);`,
  },
  {
    name: 'range-unverified',
    breaks: 'I58: no unverified byte reaches a client',
    scenario: 'a shard is corrupt during a range read',
    file: RANGE_READS,
    find: "isRight ? decoded : 'wrong'",
    put: 'decoded',
  },
  {
    name: 'range-last-line-unverified',
    breaks: 'I58: a partial line is verified with its margin',
    scenario: 'a shard is corrupt during a range read',
    file: 'src/core/recovery/range-code.ts',
    find: 'if (checked === words) return true;',
    put: 'if (checked <= words) return true;',
  },
  {
    name: 'range-of-another-segment',
    breaks: 'I58 b: a holder refuses a range of a shard that has changed',
    scenario: 'a stripe is cleaned and reused during a range read',
    file: RANGE_READS,
    find: ' && segment.checksum === range.checksum',
    put: '',
  },
  {
    name: 'range-waits-for-slow-holder',
    breaks: 'I58 c: other shards are tried when one is slow',
    scenario: 'a holder is slow during a range read',
    file: RANGE_READS,
    find: 'for (const { attempt } of batch.pieces) this.attemptWithout(attempt.read, batch.position);',
    put: '',
  },
  {
    name: 'fold-without-line-sums',
    breaks: 'I58 a: a parity holder keeps the line sums of what it folds',
    scenario: 'records are decoded with one and two holders down',
    file: 'src/core/replication/parity-folds.ts',
    find: 'if (segment.lineSums === undefined) store.table.computeLineSums(segment);',
    put: '',
  },
  {
    name: 'image-without-line-sums',
    breaks: 'I58 a: images carry line sums',
    scenario: 'line sums survive a restart and a resync',
    file: 'src/core/replication/codecs/image-codec.ts',
    find: 'length, records, lineSums, indexed);',
    put: 'length, records, undefined, indexed);',
  },
  {
    name: 'resync-without-line-sums',
    breaks: 'I58 a: resyncs carry line sums',
    scenario: 'line sums survive a restart and a resync, without a backlog',
    file: 'src/core/replication/resync/reusable-segments.ts',
    find: 'length, records, lineSums);',
    put: 'length, records);',
  },
];
