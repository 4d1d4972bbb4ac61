/** Counts the commands and transactions that run in steps. */
import type { RedisClient } from '../client/redis-client.js';

export function countFallback({ node }: RedisClient, kind: 'keys' | 'elements'): void {
  node.service.metrics.counter('nonAtomicFallbacks', { kind }).add();
}
