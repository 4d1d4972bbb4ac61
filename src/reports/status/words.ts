/** What the words mean by which a cluster is shown. The page says it where they stand; `dcache top` has the same words. Pure. */

export const WORDS = {
  node: 'A process of dcache. Its name is the one that it was started with.',
  role: 'One node leads: it decides who is a member, and in raft mode it takes all writes. The others follow. A learner is catching up.',
  leads: 'For how many partitions the node takes all requests. The cluster has k for each group.',
  holds: 'In how many groups the node has its part, data or parity, and is in sync.',
  'reads/s': 'Requests a second that clients have sent to this node, whichever node has answered them.',
  'writes/s': 'The same for what changes something.',
  p50: 'Half of the requests were answered within this time.',
  p99: '99 of 100 requests were answered within this time; one took longer.',
  'late by': 'How long a request had to wait, at most, until the node had time for it. Above 50 ms clients feel it.',
  'answers in': 'How long the node takes to answer another one: its network and what it has to do.',
  hits: 'Of the gets, how many have found a value.',
  keys: 'In ecc mode those that the node leads, so that the sum is all keys. In raft mode every node has all.',
  memory: 'What the node holds for data, and of how much if --max-memory says so.',
  resident:
    'The memory of the whole process as the operating system counts it: the data, the runtime and buffers. Size machines by this figure. Nodes of earlier releases do not report it.',
  room: 'How much of --max-memory writes may still take. Some is held back for deletes and for nodes that come back.',
  release: 'Of the program. Releases may differ while a cluster is upgraded.',
  'up for': 'Since the process was started.',
  live: 'Values that are current.',
  dead: 'Values that were deleted, replaced or have ended. Their memory is used again.',
  index: 'Where each key is.',
  parity: 'From it the values of nodes that fail are computed.',
  tail: 'The newest values of other nodes, copied until parity covers them.',
  other: 'Tables, memory that is kept ready, and values that are rebuilt for a node that is away.',
  unused: 'Room in segments that are being written.',
  table: 'What there is to know of each segment.',
  lingering: 'Old values that a snapshot still needs.',
  idle: 'Memory that is kept ready.',
  group:
    'The keys are spread over groups. Of each group some nodes hold the data, and others parity, by which the data of nodes that fail are computed.',
  'requests a second': 'About, over the last 20 seconds.',
  'of all requests': 'One node answers all requests for a key, so a large share is work for that one alone.',
  took: 'From when the node had the whole request until its answer was ready. What takes 10 ms or longer is listed.',
  'came to': 'The node that the client has asked, whichever node has answered.',
  ended: 'OK, or the code of the error.',
  lives: 'How long it is until the key ends by itself.',
  by: 'What the client speaks: gRPC, as the library does, Redis, or Redis Cluster.',
  'Time to answer':
    'From when a node had the whole request until its answer was ready. The way to the client is not in it.',
  'How late each node was':
    'How long a request had to wait, at most, until the node had time for it. Above 50 ms clients feel it.',
  'Hit rate': 'Of the gets, how many have found a value.',
  'Evictions and failures a second':
    'Evicted are values that --max-memory has no room for. Failures are requests that the cluster could not carry out; those that ask for what cannot be are not counted.',
} as const;

export type Word = keyof typeof WORDS;

/** Undefined for a word that says it all. */
export function meaningOf(word: string): string | undefined {
  return Object.hasOwn(WORDS, word) ? WORDS[word as Word] : undefined;
}
