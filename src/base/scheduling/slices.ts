/** Runs long work in time slices, between which a thread handles requests, messages and lease renewals. */
import type { Paced } from '../paced.js';
import { clientWork } from './scheduler.js';

/** The name in the work queue of the slices whose command is not known. */
export const LARGE_COMMAND = 'large command';

/** Decides when and for how long paced work pauses. */
export interface PausePolicy {
  /** By default the work pauses wherever it yields. */
  readonly isDue?: boolean;
  pause(): Promise<void>;
}

/** Waits for the next turn if this thread's budget is spent. */
export function yieldIfDue(): Promise<void> {
  return WITHIN_BUDGET.isDue === true ? WITHIN_BUDGET.pause() : Promise.resolve();
}

const WITHIN_BUDGET: PausePolicy = {
  get isDue() {
    return !clientWork.hasTime();
  },
  pause: () => new Promise((resolve) => clientWork.enqueue(LARGE_COMMAND, resolve)),
};

/** Runs paced work to its end. The first slice runs synchronously. */
export async function inSlices<Result>(work: Paced<Result>, policy = WITHIN_BUDGET): Promise<Result> {
  let next = work.next();
  for (; next.done !== true; next = work.next()) if (policy.isDue !== false) await policy.pause();
  return next.value;
}
