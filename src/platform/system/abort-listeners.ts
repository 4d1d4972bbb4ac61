/** Shares one listener per abort signal among all its requests, because Node 20 warns of a leak above ten listeners. */
interface SharedListener {
  readonly listeners: Set<() => void>;
  readonly notifyAll: () => void;
}

const sharedBySignal = new WeakMap<AbortSignal, SharedListener>();

/**
 * Calls `listener` when the signal is aborted. The signal must not be aborted yet, and each call must pass a distinct
 * function.
 * @returns A function that removes the listener.
 */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const { listeners, notifyAll } = sharedBySignal.get(signal) ?? share(signal);
  if (listeners.size === 0) signal.addEventListener('abort', notifyAll);
  listeners.add(listener);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) signal.removeEventListener('abort', notifyAll);
  };
}

function share(signal: AbortSignal): SharedListener {
  const listeners = new Set<() => void>();
  const notifyAll = (): void => {
    for (const listener of [...listeners]) listener();
  };
  const shared = { listeners, notifyAll };
  sharedBySignal.set(signal, shared);
  return shared;
}
