/** Lists the planted bugs in WATCH of missing keys (docs/internals/transactions.md, I180). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const WATCH_MUTATIONS = [
  {
    name: 'absence-outlives-write',
    breaks: 'I180 a: a write that creates a key ends its absence',
    file: 'src/core/store/watch/key-event-buffer.ts',
    find: 'this.watch.misses.onWritten(key);',
    put: '',
  },
];
