/** Decides how a transaction may be retried without a staged batch. */
import { toLatin1 } from '../../base/bytes.js';
import type { QueuedCommand } from '../client/redis-client.js';
import { isTimeSliced } from '../definition/command.js';
import { isEval, writes } from '../definition/queued-commands.js';
import { mayFreeMemory } from './command-in-steps.js';
import { ALL_RETRIES, type Retries } from './program-retries.js';

interface Step {
  readonly queued: QueuedCommand;
  readonly keys?: readonly Uint8Array[];
  /** Set for a command that runs as a script. */
  readonly listed?: object;
}

/** Only the transactions of consumers, and those that free memory, are retried. */
export function retriesFor(steps: readonly Step[], areColocated: boolean): Retries {
  const mayDeliver = ({ queued, listed }: Step): boolean =>
    (writes(queued) && queued.command.delivers !== undefined) || (listed !== undefined && isEval(queued));
  if (steps.some(mayDeliver)) return ALL_RETRIES;
  const onlyFrees = steps.every(({ queued }) => !writes(queued) || mayFreeMemory(queued.command));
  return { maySlice: onlyFrees || (areColocated && consumesRanges(steps)), mayLimit: false };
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
