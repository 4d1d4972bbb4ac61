/** Decides how a transaction may be retried without a staged batch. */
import { toLatin1 } from '../../base/bytes.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import { isTimeSliced } from '../definition/command.js';
import { isEval, writes } from '../definition/queued-commands.js';
import { mayFreeMemory } from './command-in-steps.js';
import { NO_RETRIES, possibleRetries, type Retries } from './program-retries.js';

interface Step {
  readonly queued: QueuedCommand;
  readonly keys?: readonly Uint8Array[];
  /** Set for a command that runs as a script. */
  readonly listed?: object;
}

/**
 * Only the transactions of consumers are retried. In an older cluster and without WATCH, one whose pops are too large
 * runs command by command instead of popping less.
 */
export function retriesFor(
  { node }: RedisClient,
  steps: readonly Step[],
  isWatched: boolean,
  areColocated: boolean,
): Retries {
  const kinds = new Set(steps.flatMap(({ queued }) => (writes(queued) ? (queued.command.delivers ?? []) : [])));
  if (steps.some(({ queued, listed }) => listed !== undefined && isEval(queued))) kinds.add('upToCount');
  // Nodes that know no delivery limits cannot run a transaction in time slices either.
  if (!possibleRetries(node.service).mayLimit) return NO_RETRIES;
  const onlyFrees =
    node.service.features.stagedBatches &&
    steps.every(({ queued }) => !writes(queued) || mayFreeMemory(queued.command));
  if (kinds.size === 0) return { maySlice: onlyFrees || (areColocated && consumesRanges(steps)), mayLimit: false };
  return { maySlice: true, mayLimit: isWatched || node.service.features.stagedBatches || !kinds.has('wholeCount') };
}

/**
 * Returns whether a transaction reads and writes, like LRANGE with LTRIM, and uses only lists, sorted sets and streams.
 * Their writers wait for a time-sliced transaction, whereas those of other types could restart it until its deadline.
 */
function consumesRanges(steps: readonly Step[]): boolean {
  // A command with several keys, such as ZUNION, may also read sets.
  const typed = steps.filter(({ queued, keys }) => isTimeSliced(queued.command) && keys?.length === 1);
  if (typed.every(({ queued }) => writes(queued)) || !steps.some(({ queued }) => writes(queued))) return false;
  const names = new Set(typed.flatMap(({ keys = [] }) => keys.map(toLatin1)));
  return steps.every(({ keys = [], listed }) => listed === undefined && keys.every((key) => names.has(toLatin1(key))));
}
