/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const RESHAPE_MUTATIONS = [];
