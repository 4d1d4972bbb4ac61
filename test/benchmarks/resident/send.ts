/** Sends commands to Redis ports in pipelines, either as fast as they are answered or at a limited rate. */
import { pause } from '../../../src/bench/run/stop-signals.js';
import { RedisSocket, request } from '../../support/redis-socket.js';
import type { Commands } from './workloads.js';

export interface SendLimits {
  /** The commands that a connection sends before it waits for their replies. */
  readonly pipeline: number;
  readonly count?: number;
  readonly durationMs?: number;
  /** Commands per second, over all connections. */
  readonly rate?: number;
}

export interface Sent {
  readonly count: number;
  readonly seconds: number;
  /** The number of error replies, and the first of them. */
  readonly errors: number;
  readonly firstError: string | undefined;
}

/** Resolves when a limit is reached and every reply has arrived. @param addresses one for each connection */
export async function send(
  addresses: readonly string[],
  next: Commands,
  { pipeline, count = Infinity, durationMs = Infinity, rate = Infinity }: SendLimits,
  signal: AbortSignal,
): Promise<Sent> {
  const startedAtMs = performance.now();
  const elapsedMs = (): number => performance.now() - startedAtMs;
  let sent = 0;
  let errors = 0;
  let firstError: string | undefined;
  const runConnection = async (address: string): Promise<void> => {
    const socket = await RedisSocket.open(address);
    try {
      while (sent < count && !signal.aborted) {
        const dueMs = (1000 * sent) / rate;
        if (Math.max(dueMs, elapsedMs()) >= durationMs) return;
        const depth = Math.min(pipeline, count - sent);
        const batch = Buffer.concat(Array.from({ length: depth }, () => request(...next())));
        sent += depth;
        if (dueMs > elapsedMs()) await pause(dueMs - elapsedMs(), signal);
        socket.send(batch);
        for (let i = 0; i < depth; i++) {
          const reply = await socket.reply();
          if (!reply.startsWith('-')) continue;
          errors++;
          firstError ??= reply.slice(1).trim();
        }
      }
    } finally {
      socket.close();
    }
  };
  await Promise.all(addresses.map(runConnection));
  signal.throwIfAborted();
  return { count: sent, seconds: elapsedMs() / 1000, errors, firstError };
}
