/** Implements a timeout that tells a busy node from a hung one. */
import type { Scheduler } from '../base/scheduling/scheduler.js';
import { detach, rethrow } from '../base/scheduling/detach.js';

/** Sends a node a request that waits for no backlog, and resolves with whether it was answered. */
export type Probe = () => Promise<boolean>;

/** A node may answer probes and still be unable to do what is awaited. This is below the default request timeout. */
const MAX_BUSY_MS = 4_000;

/** Works like `scheduler.after`, but starts again if the node has answered a probe meanwhile. */
export function afterSilence(scheduler: Scheduler, ms: number, probe: Probe | undefined, task: () => void): () => void {
  if (probe === undefined) return scheduler.after(ms, task);
  const probeMs = Math.floor(ms / 4);
  let leftMs = MAX_BUSY_MS;
  let isCancelled = false;
  const check = (): void => {
    let isAlive = false;
    detach(probe(), rethrow, (isAnswered) => (isAlive = isAnswered));
    const decide = (): void => {
      if (isCancelled) return;
      if (isAlive && (leftMs -= ms) >= ms) cancel = scheduler.after(probeMs, check);
      else task();
    };
    // If this thread was the busy one, the answer is still in its socket.
    cancel = scheduler.after(ms - probeMs, () => scheduler.nextIteration(decide));
  };
  let cancel = scheduler.after(probeMs, check);
  return () => {
    isCancelled = true;
    cancel();
  };
}
