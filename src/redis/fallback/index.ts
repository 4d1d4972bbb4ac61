/** The only entry point to the routes for pops, trims and deletions that a full store has refused. */
export { mayFreeMemory, runInSteps } from './command-in-steps.js';
export { countFallback } from './count-fallback.js';
export { retryAtFullStore, retryCommandAtFullStore } from './full-store.js';
export { ALL_RETRIES, type Retries } from './program-retries.js';
export { ITEMS_PER_STEP, type Removal, removalCommand } from './removal-in-steps.js';
export { retriesFor } from './transaction-retries.js';
