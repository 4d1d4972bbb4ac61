/** Shares one listener per abort signal among all its requests, because Node 20 warns of a leak above ten listeners. */
interface Shared {
  readonly listeners: Set<() => void>;
  readonly tellAll: () => void;
}

const sharedOf = new WeakMap<AbortSignal, Shared>();

/**
 * Calls `listener` when the signal is aborted. The signal must not be aborted yet, and each call must pass a distinct
 * function.
 * @returns A function that removes the listener.
 */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const { listeners, tellAll } = sharedOf.get(signal) ?? share(signal);
  if (listeners.size === 0) signal.addEventListener('abort', tellAll);
  listeners.add(listener);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) signal.removeEventListener('abort', tellAll);
  };
}

function share(signal: AbortSignal): Shared {
  const listeners = new Set<() => void>();
  const tellAll = (): void => {
    for (const listener of [...listeners]) listener();
  };
  const shared = { listeners, tellAll };
  sharedOf.set(signal, shared);
  return shared;
}
