/**
 * This module defines the sizes at which work is split into steps or takes another path. Unlike a limit (limits.ts), a
 * threshold changes how a request is served, never its result.
 *
 * They are constants in production. The simulator lowers them for the length of a run, so that little data reaches the
 * code for much. Read one where it is used, therefore, and do not copy it into a constant of a module.
 */
const KIB = 1024;
const MIB = 1024 * KIB;

const VALUES = {
  // Strings
  /** Adjacent changes to a string are joined into requests of about this size. */
  joinedPatchBytes: 256 * KIB,
  /** Each new page is a record. A string that gains more than this many does so in several writes. */
  newPagesPerWrite: 4_096,
  /** The pages that each of those writes adds. */
  pagesPerExtension: 32,
  /** A string of this size costs about as much to fetch as another round trip. */
  remoteFullReadBytes: 64 * KIB,
  /** A larger reply takes the slow path, which accounts for its memory. */
  fastReplyBytes: 64 * KIB,
  /** Below this size, renewing a TTL in a second request costs more than the copies of the value. */
  splitRenewalBytes: 1000,

  // Collections
  /** A collection with at most this many buckets is deleted in one step, because freeing it lazily would cost more. */
  eagerDeleteBuckets: 16,
  /** From this many on, the fields of a change are grouped by bucket. Fewer seldom share one. */
  batchedFields: 32,
  /** The bytes of fields that one step of a sweep examines. */
  sweepStepBytes: 32 * KIB,
  /** The number of verified buckets that are remembered, which covers what a batch of small writes has read before. */
  cachedBuckets: 128,
  /** The bytes of fields that an overlay encodes between two pauses. */
  encodedFieldBytes: 256 * KIB,
  /** The buckets that an acting primary checks per event-loop iteration, which takes a few milliseconds. */
  checkedBuckets: 2_000,
  /** A tree saves its changed pages once it has more than this many. */
  unsavedPages: 4_096,
  /** With write-only fields, the pages that have filled up are released whenever this many bytes have been appended. */
  releasedPageBytes: 32 * KIB,
  /** The bytes that are read from a tree between two pauses, which take a few milliseconds. */
  treeReadBytes: 128 * KIB,
  /** The most fields per chunk of a collection that is written whole. Each may be in a different bucket. */
  chunkFields: 600,

  // Compression
  /** A change that writes more than this is compressed afterwards, in steps, so that it does not delay other requests. */
  compressedChangeBytes: 256 * KIB,
  /** Once the records that wait for compression have this many bytes they are all due, which bounds their memory. */
  waitingRecordBytes: 256 * KIB,
  /** Beyond this many waiting records, further ones are left to a pass over the whole store. */
  waitingRecords: 50_000,
  /** The rewritten records of a key share one new head, up to this many bytes of their values. */
  rewriteBytes: 64 * KIB,

  // Expiry, cleaning and plugs
  /**
   * The budget of each `advanceTime` call for expiry, cleaning and reaching a lowered memory limit. It amounts to a pause
   * of about a millisecond.
   */
  advanceTimeBytes: 256 * KIB,
  /**
   * The budget of one step of expiry, cleaning or eviction after a lowered memory limit. It takes about a millisecond.
   */
  maintenanceStepBytes: 64 * KIB,
  /** The bytes that a step of upkeep moves, which takes about a millisecond. */
  upkeepStepBytes: 256 * KIB,
  /** The bytes of unreadable records that one step of a flush asks for. */
  removalReadAheadBytes: 256 * KIB,
  /** A segment with more live records is not the source of a plug. */
  pluggedRecords: 8_192,
  /**
   * The most predecessors of plugged segments, which bounds what a lagging member is sent after its removal (I156 e).
   */
  maxPredecessors: 32,
  /** The open segment is merged once it is this full. The rest is for the writes that come before the next check. */
  ripeShare: 3 / 4,

  // Logs and snapshots
  /** An entry of a partition's log that is larger than this accepts no further changes. */
  fullEntryBytes: 64 * KIB,
  /** The dropped slots at the front of a partition's log before its array is copied, which keeps dropping cheap. */
  droppedLogSlots: 1024,
  /** The largest chunk of a backlog, unless one entry is larger. */
  backlogChunkBytes: 128 * KIB,
  /** A larger completion record is kept in an object of its own. */
  inlineCompletionBytes: 256,
  /** The completion records of a stream are not compacted below this size. */
  compactedCompletionBytes: 1_024,
  /** The record of a larger reply is released at once, because its issuer may not write to that log again soon. */
  unreleasedReplyBytes: 32 * KIB,
  /** The deletes per time slice. They take a few milliseconds, including the cleaning that they cause. */
  deletesPerSlice: 256,
  /** Limits the weight of the heavy writes that a Raft leader has not applied yet. */
  logWindowBytes: 2 * MIB,
  /** The bytes of records in one batch of a backup. */
  backupBatchBytes: 480 * KIB,
  /** The parts of an abandoned copy that a migration drops in one record. */
  partsPerDrop: 256,
  /**
   * Changed keys wait for the end of a migration's traversal, which saves sending them twice, unless there are more.
   */
  deferredMigrationKeys: 4_096,

  // Degraded reads and losses
  /** The bytes in flight for one fetch of records. */
  fetchWindowBytes: 512 * KIB,
  /** One rebuild costs about as much CPU time as this many separate range reads. */
  readsPerRebuild: 16,
  /** One rebuild costs about as much CPU time as this many batched range reads. */
  recordsPerRebuild: 128,
  /** The size of one generation of the cache of decoded records. */
  recordCacheBytes: 256 * KIB,
  /** The records that one step of a recount of keys examines. */
  recountedRecords: 256,
  /** The lost segments that one entry discards. Finding their records scans the entire index. */
  lostSegmentsPerEntry: 256,

  // Transactions and staged batches
  /** A collection of this size is fetched whole at its first miss. The size doubles with each further round trip. */
  eagerFetchBytes: 4 * KIB,
  /** The largest collection that is sent whole with its lock, and the largest page that is sent unasked. */
  snapshotCollectionBytes: 2 * KIB,
  /** A reply to a lock request takes no further values unasked once it has this size. */
  prefetchBytes: 256 * KIB,
  /** The keys of a batch of optimistic reads. Only a single program makes a larger one. */
  optimisticBatchKeys: 256,
  /** The largest string that an optimistic read includes. */
  optimisticValueBytes: 16 * KIB,
  /** The largest string that a description of values includes, because a request of its own would cost more (I220). */
  includedValueBytes: KIB,
  /** The described values that are fetched together. */
  gatheredKeys: 256,
  /** The keys of a shared attempt. Its programs may run several times, each time without a pause. */
  sharedAttemptKeys: 1_024,
  /** Beyond this many keys, a program gives up its attempt and is staged, because each run blocks the node. */
  unstagedKeys: 2_048,
  /** The reads of a staged attempt in one message. */
  readsPerMessage: 512,
  /** The response to them ends after about this many keys and fields, so that other requests are served in between. */
  itemsPerResponse: 1_024,
  /** A staged program copies a larger local value in parts, like a remote one. */
  inPlaceBytes: 4 * MIB,
  /** The keys and fields that a staged program fetches at a time. */
  itemsPerFetch: 1_024,
  /** The fields in one page of a collection that a staged program reads whole. */
  fieldsPerPage: 2_000,

  // The Redis port
  /** A run of sets gains nothing unless it has several per partition, and a node of the default layout has twelve. */
  bulkRunSets: 24,
  /** The largest bulk set, which a primary executes in one event-loop iteration. */
  bulkSetBytes: 256 * KIB,
  /** The commands in a batch of one connection's pipeline. */
  batchCalls: 256,
  /** A command with more keys, which take 20 to 30 ms, does not run in one step. */
  oneStepKeys: 2_000,
  /** The same holds for a command with more elements. */
  oneStepElements: 4_000,
  /** A command that reads more elements needs an overlay. */
  singleCommandElements: 1_000,
  /** A command that changes more fields needs an overlay. */
  singleCommandChanges: 256,
  /** A script that writes more keys is staged, because its effects would be applied in one event-loop iteration. */
  scriptWrittenKeys: 2_048,
  /** The same holds for a script that writes more fields. */
  scriptWrittenFields: 4_096,
  /** The most members of a sorted set that one log entry removes. This many take a node a few tenths of a second. */
  unstagedMembers: 10_000,
  /** The keys that SWAPDB swaps in one transaction. */
  swappedNames: 1_000,
  /** This many bytes of replies are written without waiting for the rest of their batch. */
  flushedReplyBytes: 16 * KIB,
};

export const THRESHOLDS: Readonly<typeof VALUES> = VALUES;
