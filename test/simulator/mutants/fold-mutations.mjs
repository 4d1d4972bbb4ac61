/** Lists the planted bugs in deferred folds (docs/internals/replication.md, I111). */

const scenario = 'a primary fails while workers fold its segments';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const FOLD_MUTATIONS = [
  {
    name: 'stale-shard-swapped-in',
    breaks: "I111 c: a worker's result replaces only an unchanged shard",
    scenario,
    file: 'src/core/replication/fold-queue.ts',
    find: ' && this.waiting.has(pending)',
    put: '',
  },
  {
    name: 'shard-read-without-backlog',
    breaks: 'I111 b: deferred changes are applied before a shard is read',
    scenario,
    file: 'src/core/replication/deferred-folds.ts',
    find: 'this.byStripe.get(number)?.applyInline();',
    put: 'if (this.has(number) && this.queue.targetBytes === 0) this.byStripe.get(number)?.applyInline();',
  },
];
