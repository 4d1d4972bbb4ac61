import { onAbort } from './abort-listeners.js';
import { clearTimeout, setTimeout } from './real-timers.js';

/** Resolves after `ms`, or as soon as the signal aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      removeAbortListener?.();
      resolve();
    };
    const timer = setTimeout(finish, ms);
    const removeAbortListener = signal && onAbort(signal, finish);
  });
}
