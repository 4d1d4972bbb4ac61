/**
 * Continuously and cheaply measures how late timers fire on this thread. The result shows whether anything blocks the
 * event loop, and with it heartbeats and requests.
 */
import type { Histogram } from '../../base/metrics.js';
import { eventLoopScheduler } from '../../base/scheduling/scheduler.js';

export interface DelayOptions {
  /** The longest interval between two measurements. The shortest is half as long. */
  readonly periodMs: number;
  /** Called after each measurement. Other periodic work can run here to save the thread a wake-up. */
  readonly onMeasured: (lagMs: number) => void;
  readonly now?: () => number;
  readonly random?: () => number;
}

/**
 * Starts recording delays into `histogram`, in seconds. Does not keep the process alive.
 * @returns A function that stops the measurement.
 */
export function measureEventLoopDelay(
  histogram: Histogram,
  { periodMs, onMeasured, now = () => eventLoopScheduler.nowMs(), random = Math.random }: DelayOptions,
): () => void {
  let timer: NodeJS.Timeout;
  const next = (): void => {
    const nowMs = now();
    // With a fixed interval, every sample could fall into the part of a CPU quota's period in which the process runs.
    const delayMs = Math.ceil(periodMs * (1 - random() / 2));
    timer = setTimeout(() => {
      const lagMs = Math.max(0, now() - nowMs - delayMs);
      histogram.observe(lagMs / 1000);
      onMeasured(lagMs);
      next();
    }, delayMs);
    timer.unref();
  };
  next();
  return () => clearTimeout(timer);
}
