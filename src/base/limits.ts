/**
 * Every bound of the program in one place, with the relations between them. A wrong combination does not start.
 * Sizes end in Bytes, times in Ms.
 */
import { assert } from './assert.js';

const KIB = 1024;
const MIB = 1024 * KIB;

export const LIMITS = {
  /** A key is 1 byte to this many. */
  maxKeyBytes: 64 * KIB,
  /** A value is 0 bytes to this many. */
  maxValueBytes: 64 * MIB,
  /** Keys and values that one transaction names; and again values that it writes and answers. It is one entry of a log. */
  maxTransactionBytes: 1 * MIB,
  maxTransactionRequests: 10_000,
  /** Records that one change of a hash writes. It is one entry of a log. */
  maxHashChangeBytes: 8 * MIB,
  /** Elements that one atomic pop or stream read hands out from a key, and bytes that those of one script or transaction hand out together. */
  maxDeliveredElements: 200_000,
  maxDeliveredBytes: 48 * MIB,
  /** Entries that one XREADGROUP or XAUTOCLAIM returns from a stream, and the bytes of entries after which it or XCLAIM stops. */
  maxGroupReadEntries: 10_000,
  maxGroupReadBytes: 32 * MIB,
  /** Text of a script of the Redis protocol: nobody else is served while it is compiled. */
  maxScriptBytes: 64 * KIB,
  /** Of a script: nor while it runs. */
  maxScriptSteps: 1_000_000,
  /** Of all strings and tables that a script makes, kept or not. */
  maxScriptMemoryBytes: 16 * MIB,
  /** Keys that a script which runs in turns may change, or depend on: all of that is one entry of a log, applied in one turn. */
  maxLongScriptKeys: 200_000,
  /** Its changes in ecc mode. Each takes up to 10 µs of that turn, and a node whose turn outlasts its lease is taken out. */
  maxEccScriptChanges: 20_000,
  /** Names that the calls of KEYS in a script find together: they travel with it. */
  maxScriptListBytes: 512 * KIB,
  /** Texts of scripts that a node keeps for EVALSHA; the last one in any case. */
  maxScriptTextBytes: 32 * MIB,
  /** A value above this travels in pieces: on a Session, between nodes, and in the logs of both modes. */
  largeValueBytes: 1 * MIB,
  /** What values are packed with. The first byte of a value reaches so far back. */
  maxDictionaryBytes: 64 * KIB - 1,
  /** A compressed value that takes more stays as it is: it fits a record of the store. */
  maxPackedBytes: 16 * KIB,
  /** Old ones stay until nothing is packed with them any more. All are in each snapshot of the Raft log. */
  maxDictionaries: 8,
  /** One piece of a large value. */
  valuePieceBytes: 512 * KIB,
  /** Bytes of pieces that a leader of raft mode has proposed and not applied: small writes never wait for more of them. */
  maxPieceBytesUnderWay: 4 * MIB,
  /** Bytes of large values on their way to a node on one session; a larger value goes alone. */
  maxLargeBytesPerSession: 32 * MIB,
  /**
   * Bytes of large values that one node has on their way in from clients; as many from other nodes, which have budgets of their own
   * so that two nodes that forward to each other do not wait for each other; and as many in answers to what it has forwarded. A larger
   * value goes alone. All of it is memory beside the cap.
   */
  maxLargeBytesInFlight: 32 * MIB,
  /**
   * Bytes of other values, those that come whole, which a node works on at a time; budgets as above. Each is there in up to ten copies: in the
   * log, on its way to other nodes and to the disk.
   */
  maxWholeBytesInFlight: 4 * MIB,
  /** Large values that a session has announced and not sent yet. */
  maxAnnouncedValues: 1_024,
  /** Bytes of large values that a session announces at a time; a larger value goes alone. The next ones wait where they are definitely not done. */
  maxAnnouncedBytes: 64 * MIB,
  /** Pages with values that one session has under way: the copy of a large value is made for each. */
  maxScansPerSession: 4,
  /** One gRPC message, either way, between clients and nodes: a value, its key and the frame around them. */
  maxClientMessageBytes: 65 * MIB,
  /** One gRPC message between control threads. Carries at least one entry, however large. */
  maxPeerMessageBytes: 66 * MIB,
  /** Entries of one Raft append message are cut at this size, but it holds at least one entry. */
  maxAppendBytes: 1 * MIB,
  /** Append messages under way to one follower. */
  maxInflightAppends: 256,
  /** Bytes of entries under way to one follower, each in several copies on its way out; one append is sent even if it is larger. */
  maxInflightAppendBytes: 4 * MIB,
  /** Proposed but uncommitted bytes that a leader holds before it refuses. */
  maxUncommittedBytes: 128 * MIB,
  /** Committed bytes that one Ready hands to the state machine. */
  maxCommittedBytesPerReady: 4 * MIB,
  /** Bytes of the newest log entries kept in memory, so that replication does not read the disk. */
  maxLogTailBytes: 8 * MIB,
  /** Length of the journal in front of the log's database: what goes into it in one transaction, some 10 ms long. */
  journalBytes: 2 * MIB,
  /** Messages that one actor may have waiting. */
  maxMailboxMessages: 16_384,
  /** Bytes that one actor may have waiting. */
  maxMailboxBytes: 192 * MIB,
  /** Client requests that one node works on at a time. */
  maxRequestsInFlight: 8_192,
  /** Of one session, so that several can be busy; the next ones wait where they are definitely not done. */
  maxRequestsPerSession: 4_096,
  /** Bytes of client requests that one node works on at a time. */
  maxRequestBytesInFlight: 320 * MIB,
  /** A batch of requests or replies on a Session stream is cut at this size, but holds at least one. */
  maxSessionBatchBytes: 1 * MIB,
  /** Keys of one page of a scan. */
  maxScanPage: 10_000,
  defaultScanPage: 1_000,
  /** Bytes of keys and values in one page of a scan, after the first entry. */
  maxScanPageBytes: 1 * MIB,
  /** Entries of the index that one page of a scan looks at: a bound on its pause when few keys have the prefix. */
  maxScanLooks: 20_000,
  /** A cursor holds a key at most, and says what it belongs to. */
  maxCursorBytes: 65 * KIB,
  /** Values marked as read, for `lru` eviction, in one batch of writes. */
  maxReadMarks: 1_024,
  /** Longest time to live: about 100 years. */
  maxTtlMs: 100 * 366 * 24 * 3600 * 1000,
  /** Voters and learners of one Raft group. */
  maxNodes: 63,
  /** Pairs of a key and a near cache that holds it, at one node; and near caches that a write to one key may have to wait for. */
  maxHeldPairs: 500_000,
  maxHoldersOfKey: 256,
  /** Keys that the Redis clients of one node are told of when they change, and prefixes of one client. */
  maxTrackedKeys: 100_000,
  maxTrackedPrefixes: 256,
  /** Users of a cluster. All of them are part of every snapshot's description, and go to the main thread whenever one changes. */
  maxUsers: 1_000,
  maxUserPasswords: 8,
  maxUserPrefixes: 256,
  /** Of one user, together. */
  maxUserPrefixBytes: 16 * KIB,
  /** Deadline of one client request when the client names none. */
  defaultRequestTimeoutMs: 5_000,
  maxRequestTimeoutMs: 600_000,
  /** Entries of one append message between members of a partition; it holds at least one entry. */
  maxPartitionAppendBytes: 1 * MIB,
  /** Bytes of a partition's entries under way to one peer. */
  maxPartitionInflightBytes: 8 * MIB,
  /** Uncommitted bytes of a partition's log above which its primary takes no writes. */
  maxPartitionUncommittedBytes: 16 * MIB,
  /** Bytes of committed entries that a primary keeps for a learner that lags; then the learner begins anew. */
  maxLearnerLogBytes: 64 * MIB,
  /** Entries that one change of a store may make: the largest value, its old one and cleaning. */
  maxEntriesPerChange: 256,
  /** Segments under way to one learner of one partition. */
  maxTransferSegments: 64,
  /** Bytes of segments under way from a node to one learner, all partitions together: in copies there, and in sockets. Exceeded by one at most. */
  maxTransferBytes: 8 * MIB,
  /** Bytes of a partition's log that a learner holds before it knows what it can keep; then it keeps nothing. */
  maxUndecidedLogBytes: 16 * MIB,
  /** Data positions of a group, k. What the erasure code's tables hold. */
  maxDataPositions: 24,
  /** Parity positions of a group, m. */
  maxParityPositions: 6,
  /** One shard of a stripe, and so one segment. */
  maxShardBytes: 16 * MIB,
  /** Compiled schedules that one codec keeps, by pattern of shards at hand. */
  maxCodecSchedules: 512,
  /** An entry of a partition's log is cut at this size, but holds at least one location command. */
  maxEntryBytes: 1 * MIB,
  /** One message on a data link: the begin of a transfer, or all that a holder has of a stripe. */
  maxDataMessageBytes: 16 * MIB,
  /** Messages of one turn on a data link are cut into frames at this size, but a frame holds at least one. */
  maxDataFrameBytes: 4 * MIB,
  /** Arguments of one request of the Redis protocol, as Redis has it. */
  maxRedisArguments: 1_048_576,
  /** All arguments of one such request: a value, its key and options. What is larger is read to its end and refused. */
  maxRedisRequestBytes: 65 * MIB,
  /** Connections to the Redis port; idle ones cost little. */
  maxRedisConnections: 50_000,
  maxHttpConnections: 64,
  /** Requests that one of them has under way; the next ones wait in its socket. */
  maxRequestsPerRedisConnection: 1_024,
  /** Requests that all of them have under way. */
  maxRedisRequestsInFlight: 4_096,
  /** Bytes of answers that a client has not taken: above it nothing more of what it asks is begun. */
  maxRedisBacklogBytes: 1 * MIB,
  /** Names that one KEYS answers. */
  maxRedisKeysReplyBytes: 64 * MIB,
  /** Values that one MGET answers. */
  maxRedisValuesReplyBytes: 256 * MIB,
  /** Bytes handed to a data link that its socket has not taken; above it the connection is given up. */
  maxLinkBacklogBytes: 64 * MIB,
  /** Connections that others may have made to the data port: two a node, their successors, and strangers on their way out. */
  maxIncomingLinks: 256,
  /** One request or answer on a forwarding link: a value that is not large, its key, a page of keys. */
  maxForwardedBytes: 2 * MIB,
  /** Requests that a forwarding link has written and not had answered: the next ones wait where they are definitely not done. */
  maxForwardsUnderWay: 4_096,
  /** Bytes that wait for the socket of a forwarding link: above it requests are refused, and answers with values sent another way. */
  maxForwardBacklogBytes: 32 * MIB,
  /** The same for answers to a client, of whom there are many. */
  maxClientBacklogBytes: 8 * MIB,
} as const;

assert(LIMITS.maxClientMessageBytes >= LIMITS.maxValueBytes + LIMITS.maxKeyBytes + KIB, 'a value fits its message');
assert(LIMITS.maxGroupReadBytes < LIMITS.maxDeliveredBytes, 'a full read of a consumer group can be delivered');
assert(LIMITS.maxDeliveredBytes < LIMITS.maxValueBytes, 'what is delivered fits a message');
assert(LIMITS.valuePieceBytes <= LIMITS.largeValueBytes, 'a large value is more than one piece');
assert(
  LIMITS.valuePieceBytes + LIMITS.maxKeyBytes + KIB <= LIMITS.maxAppendBytes,
  'a piece with its key fits an append',
);
assert(LIMITS.maxPieceBytesUnderWay >= LIMITS.valuePieceBytes, 'a piece can be under way');
assert(LIMITS.maxUncommittedBytes > LIMITS.maxPieceBytesUnderWay, 'pieces under way leave small writes room');
assert(LIMITS.largeValueBytes <= LIMITS.maxSessionBatchBytes, 'what travels whole does not make a batch much larger');
assert(LIMITS.maxScanPageBytes <= LIMITS.largeValueBytes, 'a page with a large value has no other entry');
assert(LIMITS.maxLargeBytesInFlight >= LIMITS.maxLargeBytesPerSession, 'a session can use its budget');
assert(LIMITS.maxWholeBytesInFlight >= 4 * LIMITS.largeValueBytes, 'several values can be under way');
assert(
  LIMITS.maxRequestBytesInFlight >= 2 * Math.max(LIMITS.maxLargeBytesInFlight, LIMITS.maxValueBytes) + 64 * MIB,
  'large values that are taken in leave small requests their place',
);
assert(LIMITS.maxPeerMessageBytes >= LIMITS.maxClientMessageBytes, 'an accepted request fits a Raft message');
assert(LIMITS.maxUncommittedBytes >= LIMITS.maxClientMessageBytes, 'the largest request can be proposed');
assert(LIMITS.maxMailboxBytes >= LIMITS.maxUncommittedBytes, 'a mailbox holds what may be proposed');
assert(LIMITS.maxLogTailBytes >= 8 * LIMITS.maxAppendBytes, 'the log in memory feeds followers that lag a little');
assert(LIMITS.maxCursorBytes >= LIMITS.maxKeyBytes + 16, 'a cursor holds a key and its marks');
assert(LIMITS.maxScanLooks >= LIMITS.maxScanPage, 'a full page can be found');
assert(LIMITS.maxScanPageBytes <= LIMITS.maxClientMessageBytes, 'a page fits its message');
assert(LIMITS.maxAppendBytes <= LIMITS.maxPeerMessageBytes, 'an append fits its message');
assert(
  LIMITS.maxUsers * (LIMITS.maxUserPrefixBytes + 2 * KIB) <= LIMITS.maxPeerMessageBytes / 2,
  'the description of a snapshot fits its message',
);
assert(LIMITS.maxInflightAppendBytes >= LIMITS.maxAppendBytes, 'a full append can be under way');
assert(
  LIMITS.maxPartitionInflightBytes >= LIMITS.maxPartitionAppendBytes,
  'a full append of a partition can be under way',
);
assert(LIMITS.maxLearnerLogBytes >= LIMITS.maxPartitionUncommittedBytes, 'a learner may lag by what is uncommitted');
assert(LIMITS.maxUndecidedLogBytes < LIMITS.maxLearnerLogBytes, 'a learner decides before its primary gives it up');
assert(LIMITS.defaultRequestTimeoutMs <= LIMITS.maxRequestTimeoutMs, 'the default deadline is allowed');
assert(LIMITS.maxDataPositions + LIMITS.maxParityPositions < 31, 'a set of positions fits the bits of an integer');
assert(LIMITS.maxDataPositions + LIMITS.maxParityPositions <= LIMITS.maxNodes, 'a group fits its cluster');
assert(LIMITS.maxEntriesPerChange * LIMITS.maxEntryBytes >= 2 * LIMITS.maxValueBytes, 'the largest change has indexes');
assert(LIMITS.maxDataMessageBytes >= 2 * LIMITS.maxHashChangeBytes, 'a change of a hash fits a message');
assert(LIMITS.maxEntryBytes >= 4 * LIMITS.maxKeyBytes, 'an entry holds records of the longest key');
assert(LIMITS.maxDataFrameBytes <= LIMITS.maxDataMessageBytes, 'the largest frame is one of a single message');
assert(LIMITS.maxLinkBacklogBytes >= 2 * LIMITS.maxDataMessageBytes, 'a message can wait behind another');
assert(
  LIMITS.maxIncomingLinks >= 4 * LIMITS.maxNodes,
  'every node can connect anew before its old connections are noticed',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.largeValueBytes + LIMITS.maxKeyBytes + KIB,
  'what is not large fits a forwarding link',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.maxScanPageBytes + LIMITS.maxKeyBytes + 32 * LIMITS.maxScanPage,
  'a page of keys fits a forwarding link',
);
assert(
  LIMITS.maxForwardedBytes >= LIMITS.maxTransactionBytes + 64 * LIMITS.maxTransactionRequests + KIB,
  'a transaction, or its answer, fits a forwarding link',
);
assert(LIMITS.maxForwardBacklogBytes < LIMITS.maxLinkBacklogBytes, 'a forwarding link refuses before it is given up');
assert(LIMITS.maxForwardsUnderWay < LIMITS.maxRequestsInFlight, 'one node leaves others their places');
assert(LIMITS.maxRedisRequestBytes >= LIMITS.maxValueBytes + LIMITS.maxKeyBytes + KIB, 'a value fits a SET');
assert(LIMITS.maxRedisRequestsInFlight < LIMITS.maxRequestsInFlight, 'Redis clients leave others their places');
