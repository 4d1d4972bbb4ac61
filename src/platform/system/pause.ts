import { onAbort } from './abort-listeners.js';
import { clearTimeout, setTimeout } from './real-timers.js';

/** Resolves after `ms`, or as soon as the signal aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      forgetSignal?.();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const forgetSignal = signal && onAbort(signal, end);
  });
}
