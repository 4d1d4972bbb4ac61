/** Defines the protocols that a cluster serves, and what the suite requires of each. */
import { Cluster, Redis } from 'ioredis';
import { DcacheClient, type Codec } from '../../src/index.js';
import { parseAddress } from '../../src/base/address.js';
import type { KvClient } from './kv-client.js';
import { RedisKvClient } from './redis-kv-client.js';

/** host:port each. */
export interface NodeAddresses {
  readonly client: string;
  readonly redis: string;
  readonly redisCluster: string;
}

export interface Protocol {
  readonly name: string;
  /** Whether its clients fail over to other nodes by themselves. */
  readonly knowsAllNodes: boolean;
  /** The names of the tests and groups that it skips, each with the reason. */
  readonly leftOut: Readonly<Record<string, string>>;
  connect<V>(nodes: readonly NodeAddresses[], codec: Codec<V>): KvClient<V>;
}

const NO_VERSIONS = 'Redis has no versions';
const ONLY_REDIS = 'the client library has no methods for hashes';
const LIBRARY_ONLY = 'the client library does this by itself';

const NOT_IN_REDIS: Readonly<Record<string, string>> = {
  'bad input': 'what the client library refuses; test/redis-clients/bad-input.test.ts has what the port does',
  'on the wire': 'messages of gRPC; test/redis has those of Redis',
  transactions: 'test/redis-clients has those of MULTI',
  'values in the making': LIBRARY_ONLY,
  'a value has a version': NO_VERSIONS,
  'versions increase with every change, and only then': NO_VERSIONS,
  'a failed condition returns the version of the value': NO_VERSIONS,
  'ifVersion sets a key only if its version matches': NO_VERSIONS,
  'delete with ifVersion removes a key only if its version matches': NO_VERSIONS,
  'every version is unchanged': NO_VERSIONS,
  'conditions use the earlier versions': NO_VERSIONS,
  'JSON values round-trip': LIBRARY_ONLY,
  'a binary key cannot be scanned as text': LIBRARY_ONLY,
  'getOrSet computes and stores the value once for all concurrent callers': LIBRARY_ONLY,
  'two clients that compute a value concurrently both get the stored one': LIBRARY_ONLY,
  'getOrSet stores nothing if the computation fails, and retries on the next call': LIBRARY_ONLY,
  'an empty key list is accepted': 'Redis refuses MGET, MSET and DEL without keys',
  'a failed key does not prevent the others from being set': 'MSET has one reply for all of its keys',
  'a scan returns versions and remaining TTLs': 'SCAN gives names only',
  'flush returns the number of deleted keys': 'FLUSHALL answers OK',
};

export const GRPC: Protocol = {
  name: 'gRPC',
  knowsAllNodes: true,
  leftOut: {
    hashes: ONLY_REDIS,
    'a hash is intact, and its fields can be changed': ONLY_REDIS,
  },
  connect: (nodes, codec) =>
    new DcacheClient({ endpoints: nodes.map(({ client }) => client), codec, timeoutMs: 15_000 }),
};

/** Integers come as text, since they have 64 bits, and no write is sent twice. */
const EXACT = { stringNumbers: true, autoResendUnfulfilledCommands: false } as const;

export const REDIS: Protocol = {
  name: 'Redis',
  knowsAllNodes: false,
  leftOut: NOT_IN_REDIS,
  connect: ([node], codec) => new RedisKvClient(new Redis({ ...endpointOf(node?.redis), ...EXACT }), codec),
};

export const REDIS_CLUSTER: Protocol = {
  name: 'Redis Cluster',
  knowsAllNodes: true,
  leftOut: NOT_IN_REDIS,
  connect: (nodes, codec) => {
    const endpoints = nodes.map(({ redisCluster }) => endpointOf(redisCluster));
    // The timeout allows for a busy machine.
    return new RedisKvClient(new Cluster(endpoints, { redisOptions: EXACT, slotsRefreshTimeout: 10_000 }), codec);
  },
};

export const PROTOCOLS: readonly Protocol[] = [GRPC, REDIS, REDIS_CLUSTER];

function endpointOf(address = ''): { host: string; port: number } {
  const { host, port } = parseAddress(address) ?? {};
  if (host === undefined || port === undefined) throw new Error(`"${address}" is no address`);
  return { host, port };
}
