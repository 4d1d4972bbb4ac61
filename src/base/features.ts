/**
 * This module translates a cluster version (cluster/cluster-version.ts) into the features that all nodes support. Code
 * elsewhere asks for a feature by name, and never compares versions. The module is pure.
 */

/**
 * The lowest version at which this release runs: that of the previous release, whose clusters upgrade node by node.
 * Older clusters rise to it after a stop of all nodes (I173).
 */
export const MIN_CLUSTER_VERSION = 16;

/** The cluster version that enables each feature. A number never changes once its version has been released. */
export const FEATURE_VERSIONS = {
  /** Heartbeats are encoded as protobuf, and no longer by legacy/heartbeat-codec.ts. */
  protobufHeartbeats: 2,
  /** Keys may be changed together in a transaction. */
  transactions: 2,
  /** The requests for which `requiresVersion2` holds need no emulation (old-request-emulation.ts). */
  extendedRequests: 2,
  /** The log and snapshots may contain users. */
  users: 2,
  /** Every node accepts TLS connections from its peers. */
  tls: 2,
  /** Every node budgets for the shard positions that it holds, and reports how many it has capacity for. */
  placementByCapacity: 2,
  /** Values may be compressed with dictionaries. */
  compression: 2,

  /** Keys may hold hashes. */
  hashes: 3,
  /** Requests may carry scripts. */
  scripts: 3,

  /** An entry header may state which value versions have been flushed (codecs/entry-codec.ts). */
  atomicFlush: 4,
  /** Replicas in raft mode may be instructed to keep large values that are in use (store/reclaim/memory-limiter.ts). */
  largeValueRetention: 4,

  /** Keys may hold collections other than hashes, and all collections may have any size (store/collections/). */
  collections: 5,
  /** Keys may carry a database marker (store/databases.ts). */
  databases: 5,
  /** Several scripts may travel in one request. */
  scriptBatches: 5,
  /** A script may use keys that it has not declared, select a database and publish. */
  scriptScopes: 5,
  /** Long scripts and commands may be time-sliced. */
  timeSlicing: 5,
  /** Primaries may track keys for client-side caching. */
  keyTracking: 5,
  /** The member list may specify which keyspace events are published. */
  keyspaceEvents: 5,
  /** Users may have their own channel patterns. */
  channelPermissions: 5,
  /**
   * A node accepts control links (grpc/peer/control-link.ts). This depends on the newest version that the node
   * supports, whatever the cluster's version is.
   */
  controlLinks: 5,
  /** A process may resume the incarnation of a stopped one (resume-plan.ts). */
  resume: 5,

  /** Appends for several partitions share one message, and so do their replies (codecs/batch-codec.ts). */
  batchedAppends: 6,

  /** Entries and snapshots may carry a clock offset (store/log/log-clock.ts). */
  clockOffset: 7,
  /** Consumer groups are indexed. */
  consumerIndexes: 7,
  /** Programs may have a delivery limit, and logged transactions may use the memory reserve for consumers. */
  deliveryLimits: 7,
  /** A script may declare keys that are empty or too long to be stored. */
  unstorableKeys: 7,
  /** A transaction's command list may contain scripts. */
  scriptsInTransactions: 7,
  /** The map lists former members, whose images stay valid until their group is written to (former-members.ts). */
  formerMembers: 7,

  /** Large collections have small buckets and a page table (store/collections/bucket-tables.ts). */
  smallRecords: 8,
  /** Lists and sorted sets may have the forms of types/tree-root.ts. */
  compactTrees: 8,

  /** A collection element may have 16 MiB, and large fields have overflow records (store/collections/overflow.ts). */
  largeElements: 9,
  /** Programs of the plain Redis port may use keys of several partitions (actors/ecc/transactions/). */
  crossPartition: 9,
  /** Every node executes the Redis commands that this version adds, such as those for bitmaps. */
  valkey9Commands: 9,
  /** Every node takes part in backups (actors/snapshots/capture.ts). */
  capture: 9,
  /** Every node counts the keys that have a TTL. */
  expiringCounts: 9,
  /** Every node follows the settings in the registry, and has the policy `volatile-lru`. */
  liveSettings: 9,
  /** Every leader chooses voters by machine and zone (cluster/membership/machines.ts). */
  workers: 9,
  /** The founding entry may state the cluster's version (cluster/membership/members.ts). */
  foundingVersion: 10,
  /** Large programs run as staged batches (docs/internals/staged-batches.md). */
  stagedBatches: 10,
  /** Holders serve ranges of their shards, and resyncs carry line sums (actors/recovery/range-reads.ts). */
  rangeReads: 10,
  /** Patches may extend a string beyond `LIMITS.maxValueBytes` (store/segments/extents.ts). */
  longStrings: 10,
  /** Lost groups may use the copies of removed nodes (cluster/loss/retained-plan.ts). */
  retainedCopies: 10,
  /** Every primary follows `min-replicas-to-write`. */
  minReplicas: 10,
  /** Requests wait until blocked clients have popped what was pushed for them (store/watch/reservations.ts). */
  reservations: 10,
  /** Every node executes DIGEST, and the conditions IFDEQ and IFDNE. */
  digests: 10,
  /** Every node follows `pause-expiry`, and batches may carry it (store/log/expiry-pause.ts). */
  expiryPause: 10,
  /** An append to a large string is a patch (store/segments/patches.ts). */
  patchedAppends: 10,
  /** Dictionaries are for Zstandard and may be retired, and any record may be compressed (store/compression/). */
  zstandard: 10,
  /** The code and the number of groups can be changed (docs/internals/reshaping.md). */
  reshapes: 10,
  /** A migration may begin while groups lack holders that are permanently gone (I73). */
  degradedMigrations: 11,
  /** In raft mode a write evicts none of its own keys, and a batch is compressed while it is applied (I80). */
  protectedKeys: 11,
  /** In ecc mode the pieces of a batch may be compressed, and its partitions report their memory first (I80). */
  compressedPieces: 11,
  /** Value files carry their dictionaries, and the Raft log takes back those that it lacks (I77). */
  savedDictionaries: 11,
  /** Nodes sample their values for the leader, and prepare for imports (node/cluster-compression.ts). */
  clusterTraining: 11,
  /** Members report to their primaries whether they have headroom (I79). */
  headroomReports: 11,
  /** Writes have IDs, and logs record their replies (docs/internals/exactly-once.md). */
  writeIds: 11,

  /** Nodes send each other their subscriber counts (net/protocols/pubsub/subscriber-counts.ts). */
  subscriberCounts: 12,
  /** Raft replicas add to hexadecimal values (`Formats.addsToHex`). */
  hexAdditions: 12,
  /** Wait queues let a registration change its position, so that blocked clients can share it (I95). */
  sharedWaits: 12,
  /** Cross-partition programs may run at the node that was asked (I96), and blind writes fetch no values. */
  localCoordination: 12,
  /** Keys may hold JSON documents. */
  json: 12,

  /** Every primary gives the values within a transaction their own versions (store/step-versions.ts). */
  stepVersions: 13,
  /** Members report the surplus of their memory grants, and primaries return it (I110). */
  grantReturns: 13,
  /** Every leader ends a setting whose lease is not renewed (config/setting-leases.ts). */
  settingLeases: 13,
  /** Raft replicas evict by S3-FIFO, nodes tell each other of the use of keys, and all know the eight policy names (I100). */
  keyUse: 13,
  /** Large strings are compressed in blocks before they are logged (store/compression/blocks.ts). */
  compressedBlocks: 13,
  /** The effects of a program may splice a large document (store/segments/splices.ts). */
  splices: 13,

  /** Raft replicas sample only keys with a TTL when they evict by expiry (`Formats.samplesKeys`). */
  keySamples: 14,
  /** Raft replicas judge every overwrite by stored sizes (`Formats.comparesStored`). */
  storedGrowth: 14,
  /** The map lists the nodes that are saving or loading their values (I144). */
  plannedRestarts: 14,
  /** A returning node replays a backlog (I140), and streams are verified by a running digest (I141). */
  backlogReplay: 14,
  /** An import may set many strings of one partition in one request (I157). */
  bulkSets: 14,
  /** A release omits the records that its entry has moved (I146). */
  sparseReleases: 14,
  /** A flush removes all records with one command (I23), and their segments are released without bytes (I147). */
  clearedRecords: 14,

  /** A scan may limit the index entries that it examines. */
  boundedScans: 15,
  /** The steps of a flush in raft mode may list the tags of their keys (store/index/database-tags.ts). */
  listedFlushes: 15,
  /** In ecc mode a TTL change is an override beside the record, which is not rewritten (I150). */
  expiryOverrides: 15,
  /** Members report whether they have room for dead records, so that primaries can put off cleaning (I151). */
  deferredCleaning: 15,
  /** The head of a large string holds the size of its fragments (`Formats.summarizesHeads`). */
  headSummaries: 15,
  /** A short append writes a short fragment (`Formats.appendsTails`). */
  stringTails: 15,
  /** A commit index that nothing waits for is sent as a notice, which gets no reply (I155). */
  commitNotices: 15,
  /** In ecc mode records may be plugged into the holes of sealed segments (I156). */
  plugs: 15,
  /** A bulk set may ask for one reply, and pipelines and `mset` send bulk sets (I157). */
  sharedReplies: 15,
  /** A transaction that only replaces keys may lock and prepare in one message (I158). */
  blindPrepares: 15,

  /** A primary logs the time at which a segment that it has searched for expired keys is due again (I160). */
  dueTimes: 16,
  /** A member that is short of memory reports whether cleaning can still free some (I151 a). */
  deferralReports: 16,
  /** Dead stripes are discarded without a flush, and under `lru` their segments are evicted together (I147). */
  deadStripes: 16,
  /** The result of a program reports its hits and misses (redis/program/lookup-report.ts). */
  lookupReports: 16,
  /** The registry lists quarantines, suspect copies and void writes, and all nodes act on them (I165 to I167). */
  containment: 16,
  /** A node tolerates control links that rest (I168). Like `controlLinks`, this depends on the node's newest version. */
  restingLinks: 16,

  /** With `everysec`, entries are written before they are acknowledged, and members report their disks (I31, I171, I172). */
  writtenJournals: 17,
} as const;

export type Feature = keyof typeof FEATURE_VERSIONS;

/** Whether each feature may be used. */
export type Features = { readonly [Name in Feature]: boolean };

function featuresAt(clusterVersion: number): Features {
  const entries = Object.entries(FEATURE_VERSIONS).map(([name, version]) => [name, clusterVersion >= version]);
  return Object.freeze(Object.fromEntries(entries) as Features);
}

const LAST_VERSION: number = Math.max(...Object.values(FEATURE_VERSIONS));
const ALL_FEATURES: Features = featuresAt(LAST_VERSION);
const BY_VERSION: readonly Features[] = Array.from({ length: LAST_VERSION }, (_, version) => featuresAt(version));

/**
 * Returns the features of a cluster version, without allocating. An unknown version has no features to ask for (I65).
 * @param clusterVersion Release 0.1.0 reports 0 for its version. The version of a later release enables everything.
 */
export function featuresOf(clusterVersion: number): Features {
  return BY_VERSION[clusterVersion] ?? ALL_FEATURES;
}

/** Returns whether a result of `featuresOf` lacks nothing that this release knows. */
export function hasAllFeatures(features: Features): boolean {
  return features === ALL_FEATURES;
}

/**
 * Returns the version as far as a node has applied its log, which is a lower bound. It selects the formats that the
 * node writes, and the rules of a primary or leader, which has applied enough. What a client gets must depend on
 * `RpcServer.features` instead.
 */
export function appliedVersion(view: { readonly clusterVersion: number } | undefined): number {
  return view?.clusterVersion ?? MIN_CLUSTER_VERSION;
}
