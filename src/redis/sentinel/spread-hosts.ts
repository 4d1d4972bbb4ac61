/**
 * Assigns each client host to one of the master names, for the name `NAME-any`.
 *
 * A client must get the same answer on every connection and from every Sentinel, because redis-py, go-redis and Jedis
 * take a different one for a failover and close their pools. Only its address is common to all its connections.
 */
import { unmapped } from '../../base/address.js';
import { fnv1aOfText } from '../../base/fnv.js';
import { avalanche } from '../../core/store/segments/byte-hash.js';

/**
 * Returns a name index below `count` by rendezvous hashing, so that a new name takes only its share of the hosts. Nodes
 * of different releases must agree on the result.
 */
export function nameIndexOf(host: string, count: number): number {
  const address = unmapped(host);
  const weights = Array.from({ length: count }, (_, index) => avalanche(fnv1aOfText(`${index} ${address}`)));
  return weights.indexOf(Math.max(...weights));
}
