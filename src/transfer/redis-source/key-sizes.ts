/** Asks a Redis how large its keys are, so that whole values can be requested in bounded amounts. */
import type { RedisConnection } from './connection.js';

/** Returns the server's estimates of memory, which a dump rarely exceeds. It is 0 where MEMORY USAGE gives none. */
export async function memoryUsageOf(connection: RedisConnection, keys: readonly Buffer[]): Promise<readonly number[]> {
  const replies = await connection.sendAll(keys.map((key) => ['memory', 'USAGE', key]));
  return replies.map((reply) => (typeof reply === 'number' ? reply : 0));
}
