/**
 * Handles Ctrl-C during a benchmark: everything that was started is stopped and removed, and then the command exits. A
 * second Ctrl-C exits immediately.
 */
import { DcacheError } from '../../base/errors.js';
import { pause as pauseUntilAborted } from '../../platform/system/pause.js';
import { handleStopSignals } from '../../platform/system/stop-signals.js';

/** Runs `work` with a signal that is aborted with CANCELLED when this process receives a stop signal. */
export async function untilStopped<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const stopHandling = handleStopSignals({
    onStop: (signal) =>
      controller.abort(
        new DcacheError(
          'CANCELLED',
          `interrupted by ${signal}; all started processes were stopped and their data removed`,
        ),
      ),
    // The listeners of `exit` terminate the processes that the benchmark has started.
    onForce: () => process.exit(130),
  });
  try {
    const result = await work(controller.signal);
    controller.signal.throwIfAborted();
    return result;
  } finally {
    stopHandling();
  }
}

/** Resolves after `ms`. Rejects with the signal's reason as soon as it is aborted. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await pauseUntilAborted(ms, signal);
  signal.throwIfAborted();
}
