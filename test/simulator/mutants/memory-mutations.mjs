/** Lists the planted bugs in the budget for working memory (docs/internals/working-memory.md, I68). */

/** @type {{file: string, world: 'memory'}} */
const IN_BUDGET = { file: 'src/service/working-memory.ts', world: 'memory' };

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const MEMORY_MUTATIONS = [
  {
    ...IN_BUDGET,
    name: 'stages-do-not-share-the-budget',
    breaks: 'I68 a: the counted bytes of all stages fit the budget',
    find: 'this.sharedBytes + addedBytes <= this.limitBytes',
    put: 'addedBytes <= this.limitBytes',
  },
  {
    ...IN_BUDGET,
    name: 'largest-claim-waits-behind-others',
    breaks: 'I68 a: the largest holder of a stage never waits in it',
    find: 'for (const claim of account.growing) this.tryGrant(claim);',
    put: 'for (const claim of account.growing) if (!this.tryGrant(claim)) return;',
  },
  {
    ...IN_BUDGET,
    name: 'stalled-client-keeps-its-claim',
    breaks: 'I68 f: a client that keeps others waiting is dropped',
    find: 'client.onStalled();',
    put: 'void client;',
  },
  {
    ...IN_BUDGET,
    name: 'waiting-client-counts-as-stalled',
    breaks: 'I68 f: the deadline does not run while the node delays the client',
    find: 'client !== undefined && wanted === undefined',
    put: 'client !== undefined',
  },
  {
    ...IN_BUDGET,
    name: 'parked-claims-are-unbounded',
    breaks: 'I68 f: the parked claims fit their budget',
    find: 'if (!this.tryGrow(parked, bytes)) return false;',
    put: 'this.charge(parked, bytes);',
  },
];
