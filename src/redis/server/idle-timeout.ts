/** Closes the connections of a port that have been idle for the `timeout` setting. It costs nothing while that is 0. */
import type { LiveSettings } from '../../service/live-settings.js';
import type { RedisConnection } from './redis-connection.js';

const SWEEP_MS = 500;

/** Returns the function that stops it. */
export function closeIdleConnections(settings: LiveSettings, connections: ReadonlySet<RedisConnection>): () => void {
  /** When a sweep last found each connection active, and how much of a request it had received by then. */
  let active = new WeakMap<RedisConnection, { readonly atMs: number; readonly inputBytes: number }>();
  let timer: NodeJS.Timeout | undefined;

  function sweep(timeoutMs: number): void {
    const nowMs = performance.now();
    for (const connection of connections) {
      const { client } = connection;
      const [inputBytes, outputBytes] = client.connection.buffered();
      const last = active.get(connection);
      const isWaiting =
        connection.isWaiting || client.isBlocked || client.isSubscribed || client.stats.monitors.has(client);
      if (isWaiting || outputBytes > 0 || inputBytes !== last?.inputBytes)
        active.set(connection, { atMs: nowMs, inputBytes });
      // The activity may have lasted until just before the following sweep.
      else if (nowMs - Math.max(last.atMs, client.askedAtMs) > timeoutMs + SWEEP_MS) connection.disconnect();
    }
  }

  function schedule(): void {
    const timeoutMs = Number(settings.values.timeout) * 1000;
    clearInterval(timer);
    // Without sweeps, the records would miss the time for which a client is blocked.
    if (timeoutMs === 0) active = new WeakMap();
    else timer = setInterval(sweep, SWEEP_MS, timeoutMs).unref();
  }

  schedule();
  const unsubscribe = settings.subscribe(schedule);
  return () => {
    unsubscribe();
    clearInterval(timer);
  };
}
