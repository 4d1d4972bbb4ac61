/**
 * This module defines every limit of dcache in one place and asserts the relations between them, so an invalid
 * combination fails at startup. Names of sizes end in Bytes, and names of times in Ms.
 */
import { assert } from './assert.js';

const KIB = 1024;
const MIB = 1024 * KIB;

export const LIMITS = {
  /** The maximum key length. The minimum is 1 byte. */
  maxKeyBytes: 64 * KIB,
  /** The maximum value length. A value may be empty. */
  maxValueBytes: 256 * MIB,
  /**
   * Limits what one step builds in memory: a whole collection, a document, a reply of a script, or the growth by a patch.
   * Before cluster version 17 it limited values too.
   */
  maxAssembledBytes: 64 * MIB,
  /** Patches may extend a string to this length. It is then accessed only in ranges. */
  maxStringBytes: 512 * MIB,
  /**
   * Limits the keys and values that one transaction names and, separately, the values that it writes and returns. A
   * transaction is one log entry.
   */
  maxTransactionBytes: 1 * MIB,
  maxTransactionRequests: 10_000,
  /** Limits the transactions into which the Node.js client combines calls (store/step-versions.ts). */
  maxBatchedSteps: 256,
  /** Limits each of the arguments, reads, writes and reply of a command, transaction or script (a staged batch). */
  maxAtomicBytes: 256 * MIB,
  /** Limits the values of an MGET instead. Its node holds them once, and a staged batch would hold them twice (I220). */
  maxGatheredBytes: 512 * MIB,
  /** Limits the keys and, separately, the commands of a staged batch. */
  maxAtomicItems: 1_048_576,
  /** The longest that one run of a staged program may take. */
  maxScriptMs: 60_000,
  /** The timeout of a staged batch, which covers waiting for locks, all runs, staging and the commit. */
  stagedTimeoutMs: 300_000,
  /** Limits the buckets that one change to a hash writes. The change is one log entry. */
  maxHashChangeBytes: 8 * MIB,
  /** The maximum size of a hash field or value, a member, a list element, or a field or value of a stream entry. */
  maxElementBytes: 16 * MIB,
  /** Limits a stored field: a hash field with its value, or a page with one element or stream entry. */
  maxFieldBytes: 17 * MIB,
  /** Only a staged program reads a field above this size, because only its reply may be large. */
  largeElementBytes: 512 * KIB,
  /** Limits the buckets and overflow records that one log entry writes (store/atomic-limit.ts). */
  maxLargeChangeBytes: 44 * MIB,
  /** Limits the pages of large strings that one transaction writes (store/segments/patches.ts). */
  maxPatchBytes: 18 * MIB,
  /** The entry bytes after which XREADGROUP, XAUTOCLAIM and XCLAIM stop. */
  maxGroupReadBytes: 32 * MIB,
  /** Limits the product of the two lengths in LCS, which determines its CPU time and memory. */
  maxLcsCells: 2 ** 27,
  /** The maximum source size of a Redis script. */
  maxScriptBytes: 1 * MIB,
  /** Limits a source that is compiled in one event-loop iteration. */
  maxOneStepScriptBytes: 64 * KIB,
  /** The total size of a cluster's function libraries, which travel with the member list. */
  maxRegistryBytes: 512 * KIB,
  /** The keys and jobs that the registry lists as triggers of internal errors, and the keys that one error may add. */
  maxTriggers: 256,
  maxKeysPerStrike: 32,
  /** The latest void writes that the registry lists, in raft mode. */
  maxVoidWrites: 32,
  /** The entries that the control thread sends at a time to a main thread that rebuilds its store. */
  maxReplayBytes: 4 * 1024 * 1024,
  /** The maximum number of steps of a script that runs in one event-loop iteration. */
  maxScriptSteps: 1_000_000,
  /** The maximum total size of the strings and tables that such a script allocates, whether or not it keeps them. */
  maxScriptMemoryBytes: 16 * MIB,
  /** Limits the script sources that a node caches for EVALSHA. The latest one is always kept. */
  maxScriptTextBytes: 32 * MIB,
  /** Limits the estimated memory of compiled scripts in the same way. */
  maxCompiledScriptBytes: 32 * MIB,
  /** A value above this size is transferred in pieces: on a Session, on a link, and in the logs of both modes. */
  largeValueBytes: 1 * MIB,
  /** A string above this size passes through a node in pinned or pooled memory. A smaller one is cheaper to allocate. */
  borrowedValueBytes: 4 * KIB,
  /** The maximum size of a compression dictionary. A larger one compressed no better in measurements. */
  maxDictionaryBytes: 64 * KIB - 1,
  /** The maximum compressed size, which fits in one store record. A value that would be larger stays uncompressed. */
  maxCompressedBytes: 16 * KIB,
  /**
   * The maximum number of dictionaries. Old ones stay until no value is compressed with them. Every Raft snapshot
   * contains all of them.
   */
  maxDictionaries: 8,
  /** The size of one piece of a large value. */
  valuePieceBytes: 512 * KIB,
  /**
   * Limits the bytes of pieces that a leader in raft mode has proposed but not applied. Small writes never wait behind
   * more than this.
   */
  maxPieceBytesInFlight: 4 * MIB,
  /**
   * The budget for what large requests hold beside the store (service/working-memory.ts). None of it counts towards
   * the memory limit.
   */
  workingMemoryBytes: 32 * MIB,
  /** The budget for pipelines that are read ahead, and again for what slow clients hold (I68 f, g). */
  clientBufferBytes: 64 * MIB,
  /** The lowest limit per node for each kind of connection state, such as subscriptions (retained-memory.ts). */
  minClientStateBytes: 64 * MIB,
  /** Limits the input that is buffered for one client while it reads no replies. */
  maxPipelineBytes: 257 * MIB,
  /** A client below this rate is stalled. It has this long before it may be dropped for the memory that it holds. */
  stalledClientMs: 10_000,
  minClientBytesPerMs: 1 * KIB,
  /** Limits the large values that a session has announced but not yet sent. */
  maxAnnouncedValues: 1_024,
  /**
   * Limits the bytes of large values that a session announces at a time; a larger value is sent alone. Further requests
   * wait unsent, so they are definitely not done.
   */
  maxAnnouncedBytes: 64 * MIB,
  /** Limits the scan pages with values that one session has in flight, because each may copy a large value. */
  maxScansPerSession: 4,
  /**
   * The maximum size of a gRPC message between a client and a node, in either direction. Only a Session carries
   * values that do not fit, in pieces.
   */
  maxClientMessageBytes: 65 * MIB,
  /**
   * The maximum size of a gRPC message between control threads. A message carries at least one entry, however large.
   */
  maxPeerMessageBytes: 66 * MIB,
  /** The size at which the entries of a Raft append message are split. A message holds at least one entry. */
  maxAppendBytes: 1 * MIB,
  /** Limits the append messages in flight to one follower. */
  maxInflightAppends: 256,
  /**
   * Limits the entry bytes in flight to one follower, which are copied several times on their way out. One append is
   * sent even if it is larger.
   */
  maxInflightAppendBytes: 4 * MIB,
  /** Limits the proposed but uncommitted bytes that a leader holds before it refuses proposals. */
  maxUncommittedBytes: 128 * MIB,
  /** Limits the committed bytes that one Ready passes to the state machine. */
  maxCommittedBytesPerReady: 4 * MIB,
  /** Limits the bytes of recent log entries kept in memory so that replication does not read the disk. */
  maxLogTailBytes: 8 * MIB,
  /**
   * The size of the journal in front of the log database. Its contents move to the database in one transaction of about
   * 10 ms.
   */
  journalBytes: 2 * MIB,
  /** Limits the messages queued for one actor. */
  maxMailboxMessages: 16_384,
  /** Limits the bytes queued for one actor. */
  maxMailboxBytes: 192 * MIB,
  /** Limits the requests with a deadline that one node processes at a time. The others get backpressure (I90). */
  maxRequestsInFlight: 8_192,
  /**
   * Limits the in-flight requests of one session, so that several sessions can be busy. Further requests wait unsent,
   * so they are definitely not done.
   */
  maxRequestsPerSession: 4_096,
  /** Limits the bytes of client requests that one node processes at a time. */
  maxRequestBytesInFlight: 320 * MIB,
  /** The size at which a batch of requests or replies on a Session stream is split. A batch holds at least one. */
  maxSessionBatchBytes: 1 * MIB,
  /** The maximum number of keys in one scan page. */
  maxScanPage: 10_000,
  defaultScanPage: 1_000,
  /** Limits the bytes of keys and values in one scan page, after the first entry. */
  maxScanPageBytes: 1 * MIB,
  /** Limits the index entries that one scan page examines, which bounds the pause when few keys have the prefix. */
  maxScanVisits: 20_000,
  /** A SCAN examines this many index entries for each key of its COUNT, since not every entry is a key. */
  scanVisitsPerKey: 4,
  /** Below this many entries, a SCAN would spend most of its time on the round trip. */
  minScanVisits: 1_000,
  /** The keys that a flush of one database removes per step in raft mode, which is a pause of a few milliseconds. */
  maxFlushStepKeys: 1_024,
  /** The age of a cluster client's list of primaries up to which its scan misses no key (I76 d). */
  maxSlotMapAgeMs: 3_600_000,
  /** The maximum size of a cursor, which holds at most one key and identifies what it belongs to. */
  maxCursorBytes: 65 * KIB,
  /** Limits the keys that a Raft leader notes as read until its next write batch, which takes them all. */
  maxReadMarks: 32_768,
  /** The maximum TTL, about 100 years. */
  maxTtlMs: 100 * 366 * 24 * 3600 * 1000,
  /** The maximum number of voters and learners in one Raft group. */
  maxNodes: 63,
  /**
   * Limits the (key, near cache) pairs that one node tracks, and the near caches that a write to one key may have to
   * wait for.
   */
  maxHeldPairs: 500_000,
  maxHoldersOfKey: 256,
  /**
   * Limits the keys that one node tracks for the client-side caches of its Redis clients, and the tracked prefixes of
   * one client.
   */
  maxTrackedKeys: 100_000,
  /** The missing keys that one connection may watch. A node remembers at least this many, and at most twice as many. */
  maxWatchedMisses: 100_000,
  maxTrackedPrefixes: 256,
  /** Limits the estimated size of one node's table of tracked keys and, separately, of those that it watches as a primary. */
  maxTrackedBytes: 64 * MIB,
  /**
   * The maximum number of users in a cluster. All users are in the metadata of every snapshot, and are sent to the main
   * thread whenever one changes.
   */
  maxUsers: 1_000,
  maxUserPasswords: 8,
  maxUserPrefixes: 256,
  /** Limits the total size of one user's prefixes. */
  maxUserPrefixBytes: 16 * KIB,
  /** The timeout of a client request that specifies none. */
  defaultRequestTimeoutMs: 5_000,
  maxRequestTimeoutMs: 600_000,
  /**
   * A forwarded timeout from this value on stands for a request without a deadline. The excess, which is below the same
   * value, is the number of its client (I89).
   */
  noDeadlineMs: 2 ** 20,
  /**
   * Limits the entry bytes in one append message between members of a partition. A message holds at least one entry.
   */
  maxPartitionAppendBytes: 1 * MIB,
  /** Limits the bytes of a partition's entries in flight to one peer. */
  maxPartitionInflightBytes: 8 * MIB,
  /** The uncommitted bytes in a partition's log above which its primary accepts no writes. */
  maxPartitionUncommittedBytes: 16 * MIB,
  /**
   * Limits the bytes of committed entries that a primary retains for a lagging learner. Beyond this, the learner
   * restarts its resync.
   */
  maxLearnerLogBytes: 64 * MIB,
  /** The memory that a node's backlogs for absent holders may take, however little data it has. */
  minBacklogBytes: 32 * MIB,
  /**
   * Limits the entries that one store change may produce: a whole document, the value that it replaces, and cleaning.
   */
  maxEntriesPerChange: 256,
  /** Limits the segments in flight to one learner of one partition. */
  maxTransferSegments: 64,
  /**
   * Limits the segment bytes in flight from a node to one learner over all partitions, counting copies at the learner
   * and in sockets. It is exceeded by at most one segment.
   */
  maxTransferBytes: 8 * MIB,
  /**
   * Limits the bytes of a partition's log that a learner buffers before it knows which segments it can keep. Beyond
   * this, it keeps none.
   */
  maxUndecidedLogBytes: 16 * MIB,
  /** The maximum number of data positions in a group (k), set by the tables of the erasure code. */
  maxDataPositions: 24,
  /** The maximum number of parity positions in a group (m). */
  maxParityPositions: 6,
  /** The maximum size of one shard of a stripe, and therefore of one segment. */
  maxShardBytes: 16 * MIB,
  /** Limits the compiled schedules that one codec caches, one per pattern of available shards. */
  maxCodecSchedules: 512,
  /** The size at which an entry of a partition's log is split. An entry holds at least one location command. */
  maxEntryBytes: 1 * MIB,
  /**
   * The maximum size of a message on a data link, such as an entry with a large element, or everything that a holder has
   * of a stripe.
   */
  maxDataMessageBytes: 64 * MIB,
  /**
   * The size at which the data-link messages of one event-loop iteration are split into frames. A frame holds at least
   * one message.
   */
  maxDataFrameBytes: 4 * MIB,
  /** The maximum number of arguments in one Redis request: `maxAtomicItems` keys with their values, and options. */
  maxRedisArguments: 2 * 1_048_576 + 16,
  /**
   * The maximum total size of the arguments of a Redis request. A larger request is read to its end and refused.
   */
  maxRedisRequestBytes: 257 * MIB,
  /** Limits a published message with its channel, which travels between nodes in one frame. */
  maxPublishedBytes: 65 * MIB,
  /** Limits the memory of the commands that MULTI queues, like Redis's `client-query-buffer-limit`. */
  maxRedisQueuedBytes: 1024 * MIB,
  /** Limits an encoded staged program, which repeats its keys, and its encoded result. */
  maxStagedMessageBytes: 576 * MIB,
  /** The maximum encoded size of a key's name, a library or metadata in an RDB file. Values may have any size. */
  maxRdbEntryBytes: 2048 * MIB,
  /** The maximum number of connections to the Redis port. Idle ones cost little. */
  maxRedisConnections: 50_000,
  maxHttpConnections: 64,
  /** Limits the in-flight requests of one Redis connection. Further requests wait in its socket. */
  maxRequestsPerRedisConnection: 1_024,
  /** While all Redis connections together have this many requests in flight, each may have only one. */
  maxRedisRequestsInFlight: 4_096,
  /** The bytes of unread replies above which no further request of that client is started. */
  maxRedisUnsentBytes: 1 * MIB,
  /** Limits the bytes of names in one KEYS reply. */
  maxRedisKeysReplyBytes: 64 * MIB,
  /** Limits the bytes queued on a data link that its socket has not accepted. Above this, the connection is closed. */
  maxLinkUnsentBytes: 128 * MIB,
  /**
   * Limits the incoming connections to the data port: two per node, their replacements, and unknown peers that are
   * being disconnected.
   */
  maxIncomingLinks: 256,
  /** The maximum size of a request or reply on a forwarding link: a non-large value with its key, or a page of keys. */
  maxForwardedBytes: 2 * MIB,
  /**
   * Limits the unanswered requests written to a forwarding link. Further requests wait unsent, so they are definitely
   * not done.
   */
  maxForwardsInFlight: 4_096,
  /** Limits what one cross-partition transaction reads, which its coordinator keeps in memory. */
  maxCrossPartitionBytes: 16 * MIB,
  /** A partition with more bytes of unresolved transactions accepts no further ones. A transfer's first message has them all. */
  maxNoteBytes: 4 * MIB,
  /** A resync does not begin while the pieces of staged batches exceed this, because its first message has them too. */
  maxTransferredPieceBytes: 16 * MIB,
  /** The largest reply that a completion record keeps. It fits a forwarding link. */
  maxRecordedReplyBytes: 1.5 * MIB,
  /** The completion records of one log. A transfer's first message has them all. */
  maxCompletionBytes: 32 * MIB,
  /** The completion records of all logs of a node. */
  maxNodeCompletionBytes: 64 * MIB,
  /** How long records outlast the last write of their stream. */
  completionLifetimeMs: 300_000,
  /** How long a node tries to resolve the write of a client that has no deadline of its own. */
  maxInDoubtMs: 60_000,
  /** The longest that a backup pauses writes, if its collector dies or a node is slow. */
  maxCapturePauseMs: 800,
  /** A node releases a capture that is not read for this long. */
  captureIdleMs: 10_000,
  /** The segments that a node may hold only for a backup, in addition to a share of its data (store/snapshot/cut-segments.ts). */
  captureCopyBytes: 8 * MIB,
  /**
   * Limits the bytes queued for the socket of a forwarding link. Above this, requests are refused and replies with
   * values take another route.
   */
  maxForwardUnsentBytes: 32 * MIB,
  /** The corresponding limit for replies to one client. It is lower because there are many clients. */
  maxClientUnsentBytes: 8 * MIB,
} as const;

assert(
  LIMITS.maxClientMessageBytes >= LIMITS.maxAssembledBytes + LIMITS.maxKeyBytes + KIB,
  'a collection fits its message',
);
assert(LIMITS.maxValueBytes <= LIMITS.maxAtomicBytes, 'a transaction can write a value');
assert(LIMITS.valuePieceBytes <= LIMITS.largeValueBytes, 'a large value is more than one piece');
assert(
  LIMITS.valuePieceBytes + LIMITS.maxKeyBytes + KIB <= LIMITS.maxAppendBytes,
  'a piece with its key fits an append',
);
assert(LIMITS.maxPieceBytesInFlight >= LIMITS.valuePieceBytes, 'a piece can be in flight');
assert(LIMITS.maxUncommittedBytes > LIMITS.maxPieceBytesInFlight, 'pieces in flight leave capacity for small writes');
assert(LIMITS.largeValueBytes <= LIMITS.maxSessionBatchBytes, 'an unsplit value does not make a batch much larger');
assert(LIMITS.maxScanPageBytes <= LIMITS.largeValueBytes, 'a page with a large value has no other entry');
assert(
  LIMITS.maxRequestBytesInFlight >= LIMITS.workingMemoryBytes + LIMITS.maxValueBytes + 32 * MIB,
  'large values leave capacity for small requests',
);
assert(LIMITS.maxPeerMessageBytes >= LIMITS.maxClientMessageBytes, 'an accepted request fits a Raft message');
assert(LIMITS.maxUncommittedBytes >= LIMITS.maxClientMessageBytes, 'the largest request can be proposed');
assert(LIMITS.maxMailboxBytes >= LIMITS.maxUncommittedBytes, 'a mailbox holds all uncommitted proposals');
assert(LIMITS.maxLogTailBytes >= 8 * LIMITS.maxAppendBytes, 'the log in memory feeds followers that lag a little');
assert(LIMITS.maxCursorBytes >= LIMITS.maxKeyBytes + 16, 'a cursor holds a key and its marks');
assert(LIMITS.maxScanVisits >= LIMITS.maxScanPage, 'a full page can be found');
assert(LIMITS.maxScanPageBytes <= LIMITS.maxClientMessageBytes, 'a page fits its message');
assert(LIMITS.maxAppendBytes <= LIMITS.maxPeerMessageBytes, 'an append fits its message');
assert(
  LIMITS.maxUsers * (LIMITS.maxUserPrefixBytes + 2 * KIB) <= LIMITS.maxPeerMessageBytes / 2,
  'the description of a snapshot fits its message',
);
assert(LIMITS.maxInflightAppendBytes >= LIMITS.maxAppendBytes, 'a full append can be in flight');
assert(
  LIMITS.maxPartitionInflightBytes >= LIMITS.maxPartitionAppendBytes,
  'a full append of a partition can be in flight',
);
assert(LIMITS.maxLearnerLogBytes >= LIMITS.maxPartitionUncommittedBytes, 'a learner may lag by the uncommitted bytes');
assert(LIMITS.maxUndecidedLogBytes < LIMITS.maxLearnerLogBytes, 'a learner decides before its primary drops it');
assert(LIMITS.defaultRequestTimeoutMs <= LIMITS.maxRequestTimeoutMs, 'the default deadline is allowed');
assert(LIMITS.maxDataPositions + LIMITS.maxParityPositions < 31, 'a set of positions fits the bits of an integer');
assert(LIMITS.maxDataPositions + LIMITS.maxParityPositions <= LIMITS.maxNodes, 'a group fits its cluster');
assert(
  LIMITS.maxEntriesPerChange * LIMITS.maxEntryBytes >= 2 * LIMITS.maxAssembledBytes,
  'the largest change has indexes',
);
assert(LIMITS.maxDataMessageBytes >= LIMITS.maxLargeChangeBytes + 8 * MIB, 'a change of a hash fits a message');
assert(
  LIMITS.maxDataMessageBytes > LIMITS.maxLargeChangeBytes + LIMITS.maxPatchBytes + LIMITS.maxTransactionBytes,
  'all writes of a transaction fit a message',
);
assert(LIMITS.maxLargeChangeBytes < LIMITS.maxAssembledBytes, 'a write of large elements fits a client message');
assert(LIMITS.maxEntryBytes >= 4 * LIMITS.maxKeyBytes, 'an entry holds records of the longest key');
assert(LIMITS.maxDataFrameBytes <= LIMITS.maxDataMessageBytes, 'the largest frame holds a single message');
assert(LIMITS.maxLinkUnsentBytes >= 2 * LIMITS.maxDataMessageBytes, 'a message can wait behind another');
assert(
  LIMITS.maxIncomingLinks >= 4 * LIMITS.maxNodes,
  'every node can reconnect before its old connections are closed',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.largeValueBytes + LIMITS.maxKeyBytes + KIB,
  'a small value fits a forwarding link',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.maxScanPageBytes + LIMITS.maxKeyBytes + 32 * LIMITS.maxScanPage,
  'a page of keys fits a forwarding link',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.maxTransactionBytes + 64 * LIMITS.maxTransactionRequests + KIB,
  'a transaction, or its answer, fits a forwarding link',
);
assert(
  LIMITS.maxForwardUnsentBytes < LIMITS.maxLinkUnsentBytes,
  'a forwarding link refuses requests before it is closed',
);
assert(LIMITS.maxForwardsInFlight < LIMITS.maxRequestsInFlight, 'one node cannot use all request slots');
assert(LIMITS.maxRedisRequestBytes >= LIMITS.maxValueBytes + LIMITS.maxKeyBytes + KIB, 'a value fits a SET');
assert(LIMITS.maxRedisRequestBytes > LIMITS.maxAtomicBytes, 'the largest atomic command can be received');
assert(LIMITS.maxRedisArguments > 2 * LIMITS.maxAtomicItems, 'MSET can name the maximum number of keys');
assert(LIMITS.maxStagedMessageBytes > 2 * LIMITS.maxAtomicBytes, 'a staged program can consist of keys');
assert(
  LIMITS.maxRequestBytesInFlight > LIMITS.maxAtomicBytes + LIMITS.workingMemoryBytes / 2,
  'the largest batch is accepted',
);
assert(LIMITS.noDeadlineMs > LIMITS.maxRequestTimeoutMs, 'no real timeout is mistaken for the absence of one');
assert(
  LIMITS.maxDataMessageBytes > LIMITS.maxCompletionBytes + LIMITS.maxTransferredPieceBytes + LIMITS.maxNoteBytes,
  'the first message of a transfer has all notes and completion records',
);

/** The size of the largest block. */
export const REGION_BYTES = 256 * 1024;
