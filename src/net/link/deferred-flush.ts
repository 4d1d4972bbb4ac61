/**
 * Returns a function that asks for `flush` to be scheduled. All calls until it runs share one run, which is how links
 * and gRPC streams batch what they send.
 */
export function deferredFlush(schedule: (task: () => void) => unknown, flush: () => void): () => void {
  let isScheduled = false;
  const run = (): void => {
    isScheduled = false;
    flush();
  };
  return () => {
    if (isScheduled) return;
    isScheduled = true;
    schedule(run);
  };
}
