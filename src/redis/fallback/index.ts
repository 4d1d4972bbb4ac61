/**
 * The only entry point to the routes that give up atomicity or do without staged batches. They serve three cases:
 *
 * - keys of several hash slots at the Redis Cluster port;
 * - pops, trims and deletions that a full store has refused;
 * - a SWAPDB beyond the limits of a staged batch.
 */
export { mayFreeMemory, runInSteps } from './command-in-steps.js';
export { countFallback } from './count-fallback.js';
export { retryAtFullStore, retryCommandAtFullStore } from './full-store.js';
export { runAsPipeline } from './pipeline.js';
export { ALL_RETRIES, type Retries } from './program-retries.js';
export { ITEMS_PER_STEP, type Removal, removalCommand } from './removal-in-steps.js';
export { scatterGather } from './scatter-gather.js';
export { retriesFor } from './transaction-retries.js';
export { type KeyTransfer, swapInSteps, transferInSteps, type TransferOutcome } from './transfer-in-steps.js';
