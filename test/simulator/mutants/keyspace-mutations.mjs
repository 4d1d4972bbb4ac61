/** Lists the bugs to inject into the commands on the whole keyspace (docs/internals/whole-keyspace.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const KEYSPACE_MUTATIONS = [
  {
    name: 'database-read-without-lock',
    breaks: 'I190: no other request changes a key of a locked database',
    file: 'src/actors/ecc/transactions/staged-attempt.ts',
    find: 'for (const isProbe of [true, false]) {',
    put: 'for (const isProbe of [true]) {',
  },
  {
    name: 'last-partition-not-cleared',
    breaks: 'I191: a flush takes effect in all partitions or in none',
    file: 'src/actors/ecc/transactions/staged-attempt.ts',
    find: 'for (const part of this.partsOf(database)) (part.cleared',
    put: 'for (const part of this.partsOf(database).slice(0, -1)) (part.cleared',
  },
];
