/**
 * Defines the terms used to display a cluster. The web dashboard explains them in place, and `dcache top` uses the same
 * terms. Pure.
 */

export const GLOSSARY = {
  node: 'A dcache process, named by its node id.',
  role: 'The Raft role. The leader manages membership, and in raft mode it accepts all writes. A learner is catching up.',
  primaries: 'The number of partitions for which the node is primary. Each group has k partitions.',
  groups: 'The number of groups in which the node holds data or parity shards and is in sync.',
  'reads/s': 'Reads per second that clients sent to this node, whichever node served them.',
  'writes/s': 'Writes per second that clients sent to this node, whichever node served them.',
  p50: 'Median latency.',
  p99: 'The 99th percentile of latency.',
  'loop lag':
    'The maximum event-loop lag: how long a request waited before the node could process it. Clients notice ' +
    'more than 50 ms.',
  'peer RTT': 'The fastest round trip between the node and its peers in the last second.',
  jitter: 'How much longer the slowest round trip took. Packet loss and a full link show here.',
  flush: 'The fastest disk flush in the last second, if writes wait for the disk.',
  hits: 'The share of the keys read that existed.',
  keys:
    'In ecc mode, the keys for which the node is primary, so the column adds up to all keys. In raft mode ' +
    'every node has all keys.',
  memory: 'The memory that the node uses for data, and its --max-memory limit if it has one.',
  saving:
    'How much more memory the values that the node serves would take without compression, estimated from a sample.',
  resident:
    'The memory of the whole process as the operating system counts it: the data, the runtime and buffers. Size machines by this figure.',
  writable:
    'The share of the capacity under --max-memory that new data can still take, including what the policy would ' +
    'evict. Writes are refused at 0%. The total is that of the fullest node.',
  release: 'The dcache release. Releases differ during a rolling upgrade.',
  uptime: 'The time since the process started.',
  live: 'Current values.',
  dead: 'Deleted, overwritten or expired values, whose memory will be reclaimed.',
  index: 'The hash index from keys to records.',
  parity: 'Parity shards in memory. The data of failed nodes is rebuilt from parity.',
  'parity on disk': 'Parity shards that a node with a journal keeps on its disk. They take no memory.',
  tail: "Replicas of other nodes' newest writes, kept until parity covers them.",
  other: 'Tables, pooled memory, and values that were rebuilt for a node that is down.',
  unused: 'Free space in open segments.',
  table: 'Segment metadata.',
  lingering: 'Old values that a snapshot still needs.',
  idle: 'Pooled memory that is ready for reuse.',
  group:
    'The keys are spread over groups. In each group, k nodes hold data shards and m nodes hold parity ' +
    'shards, from which the data of failed nodes is rebuilt.',
  'ops/s': 'An estimate over the last 20 seconds.',
  share: "The key's share of all requests. One node serves all requests for a key, so a hot key loads that node alone.",
  duration:
    'The time from receiving the complete request to having its reply. The setting slowlog-log-slower-than decides which requests are listed.',
  'entry node': 'The node that received the request, whichever node served it.',
  result: 'OK, or the error code.',
  TTL: 'The time until the key expires.',
  protocol: "The client's protocol: gRPC (the Node.js client), Redis, or Redis Cluster.",
  Latency: 'The time from receiving a complete request to having its reply. It excludes the network to the client.',
  'Event-loop lag':
    'The maximum time that a request waited before the node could process it. Clients notice more than 50 ms.',
  'Hit rate': 'The share of the keys read that existed.',
  'Evictions and errors per second':
    'Keys are evicted when --max-memory is reached. Errors are requests that the cluster failed to serve; ' +
    'invalid requests are not counted.',
} as const;

export type GlossaryTerm = keyof typeof GLOSSARY;

/** Returns a term's definition, or undefined if it needs none. */
export function definitionOf(word: string): string | undefined {
  return Object.hasOwn(GLOSSARY, word) ? GLOSSARY[word as GlossaryTerm] : undefined;
}
