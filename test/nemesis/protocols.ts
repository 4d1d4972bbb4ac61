/**
 * Defines the protocols that the clients of a run can use. The clients that do the final reads use gRPC, which also
 * returns versions.
 */
import type { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import type { DcacheClient } from '../../src/client/client.js';
import { LibraryAdapter, type ProtocolClient } from '../support/recorded-requests.js';
import { RedisAdapter } from '../support/redis-adapter.js';

export type Protocol = 'grpc' | 'near' | 'redis' | 'redis-cluster';

export function isProtocol(text: string): text is Protocol {
  return text === 'grpc' || text === 'near' || text === 'redis' || text === 'redis-cluster';
}

export interface Access {
  /** The addresses of all nodes. */
  readonly endpoints: readonly string[];
  readonly hasVersions: boolean;
  readonly connect: (endpoints: readonly string[]) => ProtocolClient;
}

/** @param connect the client library */
export function accessTo(
  cluster: SpawnedCluster,
  protocol: Protocol,
  connect: (endpoints: readonly string[]) => DcacheClient,
): Access {
  if (protocol === 'grpc' || protocol === 'near') {
    const { endpoints } = cluster;
    return { endpoints, hasVersions: true, connect: (some) => new LibraryAdapter(connect(some)) };
  }
  const endpoints = protocol === 'redis' ? cluster.redisEndpoints : cluster.redisClusterEndpoints;
  return { endpoints, hasVersions: false, connect: (some) => new RedisAdapter(some) };
}
