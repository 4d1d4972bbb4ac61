/** Decides whether a client's keys can be used atomically. */
import type { RedisClient } from '../client/redis-client.js';

/** Returns whether the client's commands are atomic whichever keys they use. The Redis Cluster port keeps to hash slots. */
export function spansPartitions({ node }: RedisClient): boolean {
  return node.owners === undefined && node.service.features.crossPartition;
}

export function canBeAtomic(client: RedisClient, keys: readonly Uint8Array[]): boolean {
  return spansPartitions(client) || client.node.service.areColocated(keys);
}
