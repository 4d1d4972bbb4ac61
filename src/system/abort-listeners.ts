/** One listener a signal, however many requests it is for: Node 20 takes more than ten for a leak, and says so. */
interface Shared {
  readonly listeners: Set<() => void>;
  readonly tellAll: () => void;
}

const sharedOf = new WeakMap<AbortSignal, Shared>();

/** Calls `listener`, a function of its own for each call, when the signal is aborted, which it is not yet. @returns what ends that. */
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
