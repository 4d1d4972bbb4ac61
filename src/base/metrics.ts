/**
 * This module defines the table of a node's metrics, and the interface through which actors record them without knowing
 * the exporter. The metrics module stores the numbers and writes them in the Prometheus format.
 */

export interface MetricRow {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly name: `dcache_${string}`;
  readonly help: string;
  readonly labels: readonly string[];
  /**
   * The possible values of the metric's only label, if they are a fixed set. Such counters exist from startup, like
   * those without a label.
   */
  readonly values?: readonly string[];
  /** The upper bounds of the buckets in ascending order. Only histograms have them. */
  readonly buckets?: readonly number[];
}

const DURATION_BUCKETS = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10];

/** The public metrics. Durations are in seconds and sizes in bytes, following Prometheus conventions. */
export const METRICS = {
  requests: {
    type: 'counter',
    name: 'dcache_requests_total',
    help: 'Completed client requests, by RPC and by OK or error code.',
    labels: ['rpc', 'code'],
  },
  requestDuration: {
    type: 'histogram',
    name: 'dcache_request_duration_seconds',
    help: 'Latency of client requests, from arrival to reply.',
    labels: ['rpc'],
    buckets: DURATION_BUCKETS,
  },
  gets: {
    type: 'counter',
    name: 'dcache_gets_total',
    help: "Keys that this node's clients have read, by result: hit or miss.",
    labels: ['result'],
  },
  redisCommands: {
    type: 'counter',
    name: 'dcache_redis_commands_total',
    help: 'Completed Redis commands, by the name that the client sent.',
    labels: ['command'],
  },
  redisCommandTime: {
    type: 'counter',
    name: 'dcache_redis_command_seconds_total',
    help: 'Time until Redis commands were answered, without the time blocked on a key.',
    labels: ['command'],
  },
  connectedClients: {
    type: 'gauge',
    name: 'dcache_connected_clients',
    help: 'Client connections of all protocols.',
    labels: [],
  },
  expirations: {
    type: 'counter',
    name: 'dcache_expirations_total',
    help: 'Expired keys that this node removed as a primary or leader.',
    labels: [],
  },
  requestsInFlight: {
    type: 'gauge',
    name: 'dcache_requests_in_flight',
    help: 'Client requests in flight on this node.',
    labels: [],
  },
  refusedConnections: {
    type: 'counter',
    name: 'dcache_refused_connections_total',
    help:
      'Connections that this node rejected, by reason: plaintext, no handshake, invalid certificate, not a ' +
      'node, or over the client connection limit.',
    labels: ['reason'],
    values: ['plain', 'handshake', 'certificate', 'not-a-node', 'limit'],
  },
  failedLogins: {
    type: 'counter',
    name: 'dcache_failed_logins_total',
    help: 'Failed password authentications on this node.',
    labels: [],
  },
  certificateDaysLeft: {
    type: 'gauge',
    name: 'dcache_certificate_days_left',
    help: 'Days until the earliest expiry of a certificate that this node presents or trusts. Absent without certificates.',
    labels: [],
  },
  expiryPaused: {
    type: 'gauge',
    name: 'dcache_expiry_paused',
    help: '1 while the setting pause-expiry keeps keys from expiring, as during a migration; otherwise 0.',
    labels: [],
  },
  loading: {
    type: 'gauge',
    name: 'dcache_loading',
    help: '1 while the node loads its data from disk, otherwise 0.',
    labels: [],
  },
  raftTerm: { type: 'gauge', name: 'dcache_raft_term', help: 'Current Raft term.', labels: [] },
  raftCommit: { type: 'gauge', name: 'dcache_raft_commit_index', help: 'Last committed log index.', labels: [] },
  raftApplied: {
    type: 'gauge',
    name: 'dcache_raft_applied_index',
    help: 'Last log index that the store has applied.',
    labels: [],
  },
  raftIsLeader: {
    type: 'gauge',
    name: 'dcache_raft_is_leader',
    help: '1 if this node is the Raft leader, otherwise 0.',
    labels: [],
  },
  raftHasLeader: {
    type: 'gauge',
    name: 'dcache_raft_has_leader',
    help: '1 if this node knows a Raft leader, otherwise 0.',
    labels: [],
  },
  raftProposals: {
    type: 'counter',
    name: 'dcache_raft_proposals_total',
    help: 'Write batches and compression dictionaries that this node proposed to the Raft log, by accepted or refused.',
    labels: ['result'],
    values: ['accepted', 'refused'],
  },
  dataLinkMessages: {
    type: 'counter',
    name: 'dcache_data_link_messages_total',
    help: 'Replication messages between nodes, by sent or received.',
    labels: ['direction'],
  },
  dataLinkBytes: {
    type: 'counter',
    name: 'dcache_data_link_bytes_total',
    help: 'Bytes of replication messages, by sent or received.',
    labels: ['direction'],
  },
  dataLinkFaults: {
    type: 'counter',
    name: 'dcache_data_link_faults_total',
    help: 'Data links that this node closed, by reason: checksum mismatch, timeout, backlog, and others.',
    labels: ['reason'],
    values: ['garbage', 'checksum', 'oversize', 'malformed', 'silent', 'backlog', 'internal'],
  },
  dataLinkRefusals: {
    type: 'counter',
    name: 'dcache_data_link_refusals_total',
    help:
      'Rejected data links to or from another node, by reason: different cluster, node, erasure code or ' +
      'version, or not yet bootstrapped.',
    labels: ['reason'],
    values: ['not-founded', 'version', 'cluster', 'node', 'code', 'other'],
  },
  forwardedRequests: {
    type: 'counter',
    name: 'dcache_forwarded_requests_total',
    help:
      'Requests forwarded to another node, by transport: link, or session (large collections and programs, and nodes without a ' +
      'link); ecc mode.',
    labels: ['way'],
  },
  misdirected: {
    type: 'counter',
    name: 'dcache_misdirected_messages_total',
    help:
      'Messages for a partition in which this node does not have the expected role: the sender has a different ' +
      'cluster map.',
    labels: [],
  },
  degradedReads: {
    type: 'counter',
    name: 'dcache_degraded_reads_total',
    help: 'Records decoded for requests, by source: a range of the other shards, or a segment that was rebuilt whole.',
    labels: ['from'],
    values: ['range', 'segment'],
  },
  degradedBytes: {
    type: 'counter',
    name: 'dcache_degraded_read_bytes_total',
    help: 'Shard bytes received for decoding, as ranges or as whole segments. The latter include cleaning and resyncs.',
    labels: ['from'],
    values: ['range', 'segment'],
  },
  rangeReadFailures: {
    type: 'counter',
    name: 'dcache_range_read_failures_total',
    help: 'Range reads that fell back to a whole rebuild, by reason: unavailable, or wrong (a shard is corrupt).',
    labels: ['reason'],
    values: ['unavailable', 'wrong'],
  },
  rebuilds: {
    type: 'counter',
    name: 'dcache_rebuilds_total',
    help: 'Segments rebuilt from parity for degraded reads or a resync, by result: done or wrong (a shard is corrupt).',
    labels: ['result'],
    values: ['done', 'wrong'],
  },
  lostSegments: {
    type: 'counter',
    name: 'dcache_lost_segments_total',
    help: 'Undecodable segments that this node discarded after a declared data loss.',
    labels: [],
  },
  reshapeSlotsLeft: {
    type: 'gauge',
    name: 'dcache_reshape_slots_left',
    help: 'Hash slots, of 16,384, that the running reshape has yet to move; 0 without one. ecc mode.',
    labels: [],
  },
  migratedBytes: {
    type: 'counter',
    name: 'dcache_migrated_bytes_total',
    help: 'Bytes of records that this node has sent to the new groups of a reshape.',
    labels: [],
  },
  transferBytes: {
    type: 'counter',
    name: 'dcache_transfer_bytes_total',
    help: 'Bytes provided to learners: sent over the network, as segments or from a backlog, or kept by the learner and not sent.',
    labels: ['as'],
    values: ['bytes', 'kept'],
  },
  transferLeft: {
    type: 'gauge',
    name: 'dcache_transfer_left_bytes',
    help: 'Bytes of sealed segments that this node has yet to send to its learners.',
    labels: [],
  },
  disk: {
    type: 'gauge',
    name: 'dcache_disk_bytes',
    help:
      'Disk space that the node needs for its values (needed), has available for them (free), and uses for its ' +
      'journal (journal); ecc mode.',
    labels: ['of'],
  },
  unsavedGroups: {
    type: 'gauge',
    name: 'dcache_unsaved_groups',
    help: 'With --persist everysec or always: groups in which this node is in sync but which are not yet on its disk.',
    labels: [],
  },
  internalErrors: {
    type: 'counter',
    name: 'dcache_internal_errors_total',
    help: 'Bugs that this node has met, by what it had to discard: a request, a change, its copy of a partition, or itself.',
    labels: ['scope'],
    values: ['request', 'change', 'copy', 'node'],
  },
  quarantines: {
    type: 'gauge',
    name: 'dcache_quarantines',
    help: 'Quarantined keys and jobs in the cluster.',
    labels: [],
  },
  suspectCopies: {
    type: 'gauge',
    name: 'dcache_suspect_copies',
    help: 'Copies in the cluster that await replacement after an internal error.',
    labels: [],
  },
  stoppedPartitions: {
    type: 'gauge',
    name: 'dcache_stopped_partitions',
    help: 'Partitions that an internal error has stopped.',
    labels: [],
  },
  lostFiles: {
    type: 'gauge',
    name: 'dcache_lost_files',
    help: 'Files that the next start of this node needs, and that are missing, replaced or cannot be checked.',
    labels: [],
  },
  candidateBytes: {
    type: 'gauge',
    name: 'dcache_candidate_bytes',
    help: 'Bytes of segments that this node retains for groups in which it is out of sync, so that a resync can skip them.',
    labels: [],
  },
  scrubbedShards: {
    type: 'counter',
    name: 'dcache_scrubbed_shards_total',
    help:
      'Scrubbed segments and parity shards, by result: right, mended (repaired), unmended or unchecked (too ' +
      'few shards available).',
    labels: ['finding'],
    values: ['right', 'mended', 'unmended', 'unchecked'],
  },
  owedSegments: {
    type: 'gauge',
    name: 'dcache_owed_segments',
    help: 'Segments not yet encoded into the parity shards that this node is recomputing; ecc mode.',
    labels: [],
  },
  codecRun: {
    type: 'histogram',
    name: 'dcache_codec_run_seconds',
    help: 'Run time of erasure coding jobs, by type (fold, unfold or rebuild) and by place (inline or pool).',
    labels: ['type', 'place'],
    buckets: [0.00001, 0.00002, 0.00005, 0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01],
  },
  codecWait: {
    type: 'histogram',
    name: 'dcache_codec_wait_seconds',
    help: 'Time that erasure coding jobs waited for a worker thread.',
    labels: ['type'],
    buckets: [0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1],
  },
  leaseLeft: {
    type: 'gauge',
    name: 'dcache_lease_left_seconds',
    help: 'Remaining time of the lease under which this node serves as a primary; ecc mode.',
    labels: [],
  },
  groups: {
    type: 'gauge',
    name: 'dcache_groups',
    help: 'Groups in the cluster map; ecc mode.',
    labels: [],
  },
  groupsInSync: {
    type: 'gauge',
    name: 'dcache_groups_in_sync',
    help: 'Fully redundant groups, with all members in sync; ecc mode.',
    labels: [],
  },
  lostGroups: {
    type: 'gauge',
    name: 'dcache_lost_groups',
    help:
      "Groups that have lost more shards than the code tolerates and need an operator's decision (cluster " +
      'recover); ecc mode.',
    labels: [],
  },
  lossGeneration: {
    type: 'gauge',
    name: 'dcache_loss_generation',
    help: 'Data loss events, summed over all groups: it increases on a declared loss and on a cold start; ecc mode.',
    labels: [],
  },
  lossUnacknowledged: {
    type: 'gauge',
    name: 'dcache_loss_unacknowledged_groups',
    help:
      'Groups with an unacknowledged data loss, by declared (data was discarded), began-empty (cold start) or ' +
      'undone (rolled back to the state on disk).',
    labels: ['loss'],
  },
  partitionsLed: {
    type: 'gauge',
    name: 'dcache_partitions_led',
    help: 'Partitions for which this node is the primary; ecc mode.',
    labels: [],
  },
  storeKeys: { type: 'gauge', name: 'dcache_store_keys', help: 'Keys in the store.', labels: [] },
  storeBytes: {
    type: 'gauge',
    name: 'dcache_store_bytes',
    help: 'Memory of the store, by use: live and dead values, index, and others. The classes add up to the total.',
    labels: ['for'],
  },
  parityDiskBytes: {
    type: 'gauge',
    name: 'dcache_parity_disk_bytes',
    help: 'Parity shards that are on disk and not in memory; ecc mode.',
    labels: [],
  },
  residentMemory: {
    type: 'gauge',
    name: 'dcache_resident_memory_bytes',
    help: 'Resident memory of the process, the store included. On Linux it excludes file-backed pages, which the kernel can reclaim.',
    labels: [],
  },
  memory: {
    type: 'gauge',
    name: 'dcache_memory_bytes',
    help: 'Memory under --max-memory: the limit (cap), what writes may still use, including the slack, and the reserve; ecc mode.',
    labels: ['of'],
  },
  writable: {
    type: 'gauge',
    name: 'dcache_writable_bytes',
    help: 'Memory that new data can still take before writes are refused, including what the policy would evict; 0 without a limit.',
    labels: [],
  },
  capacity: {
    type: 'gauge',
    name: 'dcache_capacity_bytes',
    help: 'The most memory that data can take under --max-memory; 0 without a limit.',
    labels: [],
  },
  evictions: {
    type: 'counter',
    name: 'dcache_evictions_total',
    help: 'Keys that this node evicted as a primary or leader.',
    labels: [],
  },
  movedBytes: {
    type: 'counter',
    name: 'dcache_moved_bytes_total',
    help: 'Bytes of records that this node rewrote as a primary during cleaning and eviction; ecc mode.',
    labels: [],
  },
  pluggedBytes: {
    type: 'counter',
    name: 'dcache_plugged_bytes_total',
    help: 'Bytes of records that this node put into the holes of sealed segments as a primary; ecc mode.',
    labels: [],
  },
  transactions: {
    type: 'counter',
    name: 'dcache_cross_partition_transactions_total',
    help: 'Requests that this node completed as the coordinator of a cross-partition transaction; ecc mode.',
    labels: ['kind'],
    values: ['read', 'write'],
  },
  stagedEntries: {
    type: 'counter',
    name: 'dcache_staged_entries_total',
    help: 'Log entries with which this node, as a primary or the leader, has staged or applied large requests.',
    labels: ['phase'],
    values: ['stage', 'apply'],
  },
  retainedMemory: {
    type: 'gauge',
    name: 'dcache_retained_memory_bytes',
    help: 'Estimated memory of the caches and client state that outlive requests.',
    labels: ['item'],
  },
  retainedMemoryLimit: {
    type: 'gauge',
    name: 'dcache_retained_memory_limit_bytes',
    help: 'The limit of each item of retained memory, or 0 if none applies.',
    labels: ['item'],
  },
  workingMemoryLimit: {
    type: 'gauge',
    name: 'dcache_working_memory_limit_bytes',
    help: 'The budget for the memory that large requests need beside the store.',
    labels: [],
  },
  workingMemory: {
    type: 'gauge',
    name: 'dcache_working_memory_bytes',
    help: 'Working memory that large requests have claimed. The largest claim of each stage may exceed the budget.',
    labels: ['stage'],
  },
  workingMemoryWaiting: {
    type: 'gauge',
    name: 'dcache_working_memory_waiting_requests',
    help: 'Requests that wait for working memory.',
    labels: ['stage'],
  },
  stalledClients: {
    type: 'counter',
    name: 'dcache_stalled_clients_total',
    help: 'Clients dropped for sending or reading too slowly while others waited for working memory.',
    labels: [],
  },
  transactionAborts: {
    type: 'counter',
    name: 'dcache_cross_partition_aborts_total',
    help: 'Attempts of cross-partition transactions that were aborted and retried; ecc mode.',
    labels: ['reason'],
    values: ['conflict', 'unavailable'],
  },
  writesInDoubt: {
    type: 'counter',
    name: 'dcache_writes_in_doubt_total',
    help: "Writes of this node's clients whose reply was lost, by what the node found out.",
    labels: ['outcome'],
    values: ['applied', 'not_applied', 'unknown'],
  },
  transactionSteps: {
    type: 'counter',
    name: 'dcache_cross_partition_steps_total',
    help: 'Steps of unstaged cross-partition transactions: attempts, rounds of lock messages, and runs of a request; ecc mode.',
    labels: ['step'],
    values: ['attempt', 'round', 'run'],
  },
  lockWaits: {
    type: 'counter',
    name: 'dcache_lock_waits_total',
    help: 'Times that a request waited for a key that a cross-partition transaction had locked; ecc mode.',
    labels: [],
  },
  nonAtomicFallbacks: {
    type: 'counter',
    name: 'dcache_non_atomic_fallbacks_total',
    help: 'Commands on all keys that ran partition by partition, because some node had not been upgraded.',
    labels: ['kind'],
    values: ['keys'],
  },
  refusedWrites: {
    type: 'counter',
    name: 'dcache_refused_writes_total',
    help: 'Writes rejected because a node that would hold the value is at its memory limit. The primary counts them, or in raft mode the node that was asked.',
    labels: [],
  },
  nearHits: {
    type: 'counter',
    name: 'dcache_near_hits_total',
    help: 'Reads that near caches served without a request; each cache reports to one node.',
    labels: [],
  },
  nearRecalls: {
    type: 'counter',
    name: 'dcache_near_recalls_total',
    help: 'Writes that waited for a near cache to invalidate a key.',
    labels: [],
  },
  nearWaitSeconds: {
    type: 'counter',
    name: 'dcache_near_wait_seconds_total',
    help: 'Total time that writes waited for near cache invalidations.',
    labels: [],
  },
  packedBytes: {
    type: 'counter',
    name: 'dcache_packed_bytes_total',
    help: 'Bytes of values that this node compressed: before (raw) and after (stored).',
    labels: ['as'],
  },
  packingTime: {
    type: 'counter',
    name: 'dcache_packing_seconds_total',
    help: 'Time that the main thread spent compressing values.',
    labels: [],
  },
  retiredDictionaries: {
    type: 'gauge',
    name: 'dcache_compression_retired_dictionaries',
    help: 'Compression dictionaries from before a flush whose removal is pending, because values may still need them.',
    labels: [],
  },
  compressionDictionaries: {
    type: 'gauge',
    name: 'dcache_compression_dictionaries',
    help: 'Compression dictionaries that this node holds: the current one, and earlier ones that values still need.',
    labels: [],
  },
  compressionSavedBytes: {
    type: 'gauge',
    name: 'dcache_compression_saved_bytes',
    help: 'By how much compression shrinks the values that this node serves, estimated from a sample.',
    labels: [],
  },
  compressionCodec: {
    type: 'gauge',
    name: 'dcache_compression_codec_info',
    help: 'Always 1. The label names the Zstandard codec of this node, which is native.',
    labels: ['codec'],
  },
  undecodableRecords: {
    type: 'counter',
    name: 'dcache_undecodable_records_total',
    help: 'Failed attempts to decompress a stored record. Requests that need the record fail until its key is deleted.',
    labels: [],
  },
  mailboxMessages: {
    type: 'gauge',
    name: 'dcache_mailbox_messages',
    help: 'Messages queued in the mailbox of an actor.',
    labels: ['actor'],
  },
  peerLatency: {
    type: 'gauge',
    name: 'dcache_peer_latency_seconds',
    help: 'The latencies of each node in the last second, as the leader compares them: round_trip, jitter, loop_lag or flush.',
    labels: ['peer', 'of'],
  },
  peerSuspect: {
    type: 'gauge',
    name: 'dcache_peer_suspect',
    help: '1 for each node that is slow or on probation, and 0 with the cause none for a healthy one. The decision is excluded, or why the node stays.',
    labels: ['peer', 'cause', 'decision'],
  },
  peerRestarts: {
    type: 'gauge',
    name: 'dcache_peer_recent_restarts',
    help: 'How often each node has restarted without a gap of ten minutes, as the leader has seen it.',
    labels: ['peer'],
  },
  saturatedTime: {
    type: 'counter',
    name: 'dcache_saturated_seconds_total',
    help: 'Time during which client work waited because the main thread had spent its time budget.',
    labels: [],
  },
  queuedTasks: {
    type: 'gauge',
    name: 'dcache_queued_tasks',
    help: 'Tasks that wait for a turn on the main thread. Each may stand for several requests of one client.',
    labels: [],
  },
  queuedWorkTime: {
    type: 'counter',
    name: 'dcache_queued_work_seconds_total',
    help: 'Main-thread time of the client work that was queued, by command. On a saturated node, that is all client work.',
    labels: ['command'],
  },
  backgroundTime: {
    type: 'counter',
    name: 'dcache_background_seconds_total',
    help: 'Time charged to background jobs: their steps, and the work that these cause on other threads and nodes.',
    labels: ['type'],
  },
  eventLoopDelay: {
    type: 'histogram',
    name: 'dcache_event_loop_delay_seconds',
    help: 'Event-loop lag of the main thread.',
    labels: [],
    buckets: [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5],
  },
} as const satisfies Record<string, MetricRow>;

type Table = typeof METRICS;
export type MetricName = keyof Table;
type NamesOfType<T extends MetricRow['type']> = {
  [N in MetricName]: Table[N]['type'] extends T ? N : never;
}[MetricName];
export const METRIC_NAMES = Object.keys(METRICS) as readonly MetricName[];
export type CounterName = NamesOfType<'counter'>;
export type GaugeName = NamesOfType<'gauge'>;
export type HistogramName = NamesOfType<'histogram'>;
type ValueOf<Row> = Row extends { readonly values: readonly (infer Value extends string)[] } ? Value : string;
/** The labels of a metric, each with its value. Values come from a small fixed set, never from keys or values. */
export type LabelsOf<N extends MetricName> = Readonly<Record<Table[N]['labels'][number], ValueOf<Table[N]>>>;

export interface Counter {
  /** @param amount A non-negative increment; 1 by default. */
  add(amount?: number): void;
}

export interface Histogram {
  /** @param value The observation, in the unit given by the metric's name. */
  observe(value: number): void;
}

/**
 * Provides the metrics of a node. The same name and labels yield the same counter, so a caller on a hot path should
 * keep the returned object.
 */
export interface Metrics {
  counter<N extends CounterName>(name: N, labels: LabelsOf<N>): Counter;
  histogram<N extends HistogramName>(name: N, labels: LabelsOf<N>): Histogram;
  /**
   * Registers a gauge that calls `read` on every scrape. A later registration with the same name and labels replaces
   * the earlier one.
   */
  gauge<N extends GaugeName>(name: N, labels: LabelsOf<N>, read: () => number): void;
}

const IGNORE: Counter & Histogram = { add: () => undefined, observe: () => undefined };

/** An implementation that records nothing. */
export const NULL_METRICS: Metrics = { counter: () => IGNORE, histogram: () => IGNORE, gauge: () => undefined };
