/**
 * Measures how late timers fire on this thread, all the time and cheaply. What it counts says whether anything holds the event loop, and with
 * it heartbeats and requests.
 */
import { eventLoopScheduler, untilNext } from '../actors/runtime/scheduler.js';
import type { Histogram } from '../base/metrics.js';

export interface DelayOptions {
  readonly periodMs: number;
  /** Done each time: whoever has something to do as often saves the thread a wake-up. */
  readonly onMeasured: () => void;
  readonly now?: () => number;
}

/** Begins to measure into `histogram`, in seconds. Does not keep the process alive. @returns a function that ends it */
export function measureEventLoopDelay(
  histogram: Histogram,
  { periodMs, onMeasured, now = () => eventLoopScheduler.nowMs() }: DelayOptions,
): () => void {
  let timer: NodeJS.Timeout;
  const next = (): void => {
    const nowMs = now();
    const delayMs = untilNext(periodMs, nowMs);
    timer = setTimeout(() => {
      histogram.observe(Math.max(0, now() - nowMs - delayMs) / 1000);
      onMeasured();
      next();
    }, delayMs);
    timer.unref();
  };
  next();
  return () => clearTimeout(timer);
}
