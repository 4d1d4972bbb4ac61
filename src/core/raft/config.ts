/** Defines the options of one Raft node. The constructor of RawNode validates them once. */
import { assert } from '../../base/assert.js';
import type { Prng } from '../../base/prng.js';
import type { RaftStorage } from './types.js';

/**
 * `safe` confirms each read with a quorum, in one round trip shared by all waiting reads. `lease-based` replies
 * immediately as long as a quorum was heard from, and requires `checkQuorum`. It gives only the guarantees of
 * etcd/raft's mode of that name: for up to an election timeout after a network partition, a leadership transfer or a
 * restart of voters, a deposed leader may serve stale reads. dcache uses `safe`.
 */
export type ReadOnlyMode = 'safe' | 'lease-based';

export interface RaftConfig {
  /** The raft id, a positive safe integer. A node that has lost its log never returns under the same id. */
  readonly id: number;
  /**
   * The ticks without a leader after which a follower may campaign. Each election draws its timeout from electionTicks
   * .. 2 × electionTicks − 1. It must exceed heartbeatTicks, and is conventionally ten times as large.
   */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /**
   * The maximum factor by which the election timeout is temporarily stretched after a leader was silent for long but
   * turned out to be alive, or after a slow vote (base/adaptive-timeout.ts). The default of 1 disables this.
   */
  readonly maxTimeoutFactor?: number;
  readonly storage: RaftStorage;
  /** The source of the randomized election timeouts, used only by this node. */
  readonly prng: Prng;
  /**
   * On a restart, the index up to which the state machine has applied the log, normally that of the latest snapshot.
   * The initial configuration in `storage` is the one at this index. Defaults to the last compacted index.
   */
  readonly applied?: number;
  /** Whether entries and hard state are written by separate threads; see StorageAppend. Defaults to false. */
  readonly asyncStorageWrites?: boolean;
  /**
   * The maximum bytes of entries (entryBytes) in one `append`, which always holds at least one entry. 0 means exactly
   * one entry. Unlimited by default.
   */
  readonly maxAppendBytes?: number;
  /**
   * The maximum bytes of committed entries being applied at a time, but at least one entry. Defaults to maxAppendBytes.
   */
  readonly maxCommittedBytesPerReady?: number;
  /** The payload bytes of uncommitted entries that a leader holds before it drops proposals. Unlimited by default. */
  readonly maxUncommittedBytes?: number;
  /** The maximum number of `append` messages with entries in flight to one follower. Defaults to 256. */
  readonly maxInflightAppends?: number;
  /** The maximum payload bytes in flight to one follower, at least maxAppendBytes. Unlimited by default. */
  readonly maxInflightBytes?: number;
  /** The maximum number of reads waiting for a quorum or for the leader's first commit. Defaults to 8192. */
  readonly maxPendingReads?: number;
  /** If set, a leader that does not hear from a quorum steps down, and followers stick to a live leader. */
  readonly checkQuorum?: boolean;
  /** The election timeouts for which a leader waits for a quorum that is silent but connected. Defaults to 1. */
  readonly quorumTimeouts?: number;
  /** If set, a node checks whether it could win an election before it raises its term. */
  readonly preVote?: boolean;
  /** Defaults to `safe`. */
  readonly readOnlyMode?: ReadOnlyMode;
  /** If set, a follower drops proposals instead of forwarding them. */
  readonly disableProposalForwarding?: boolean;
  /**
   * If set, membership changes that do not fit the current configuration are accepted. This is for shells that order
   * the changes themselves.
   */
  readonly disableConfChangeValidation?: boolean;
  /**
   * If set, a leader that is removed or demoted to learner steps down when it applies that change. It is better to
   * transfer leadership first: in a group of two, the other voter may miss the commit, and cannot be elected without
   * the vote of the node that left.
   */
  readonly stepDownOnRemoval?: boolean;
}

export type ResolvedConfig = Required<RaftConfig>;

export function resolveConfig(config: RaftConfig): ResolvedConfig {
  const maxAppendBytes = config.maxAppendBytes ?? Number.MAX_SAFE_INTEGER;
  const resolved: ResolvedConfig = {
    id: config.id,
    electionTicks: config.electionTicks,
    heartbeatTicks: config.heartbeatTicks,
    maxTimeoutFactor: config.maxTimeoutFactor ?? 1,
    storage: config.storage,
    prng: config.prng,
    applied: config.applied ?? 0,
    asyncStorageWrites: config.asyncStorageWrites ?? false,
    maxAppendBytes,
    maxCommittedBytesPerReady: config.maxCommittedBytesPerReady ?? Math.max(maxAppendBytes, 1),
    maxUncommittedBytes: config.maxUncommittedBytes ?? Number.MAX_SAFE_INTEGER,
    maxInflightAppends: config.maxInflightAppends ?? 256,
    maxInflightBytes: config.maxInflightBytes ?? Number.MAX_SAFE_INTEGER,
    maxPendingReads: config.maxPendingReads ?? 8192,
    checkQuorum: config.checkQuorum ?? false,
    quorumTimeouts: config.quorumTimeouts ?? 1,
    preVote: config.preVote ?? false,
    readOnlyMode: config.readOnlyMode ?? 'safe',
    disableProposalForwarding: config.disableProposalForwarding ?? false,
    disableConfChangeValidation: config.disableConfChangeValidation ?? false,
    stepDownOnRemoval: config.stepDownOnRemoval ?? false,
  };
  assert(Number.isSafeInteger(resolved.id) && resolved.id > 0, 'a raft id is a positive safe integer');
  assert(resolved.heartbeatTicks > 0, 'heartbeatTicks is positive');
  assert(resolved.electionTicks > resolved.heartbeatTicks, 'electionTicks is above heartbeatTicks');
  assert(resolved.maxTimeoutFactor >= 1, 'patience only lengthens a timeout');
  assert(resolved.maxCommittedBytesPerReady > 0, 'maxCommittedBytesPerReady is positive');
  assert(resolved.maxInflightAppends > 0, 'maxInflightAppends is positive');
  assert(resolved.maxInflightBytes >= resolved.maxAppendBytes, 'maxInflightBytes is at least maxAppendBytes');
  assert(resolved.maxPendingReads > 0, 'maxPendingReads is positive');
  assert(resolved.readOnlyMode === 'safe' || resolved.checkQuorum, 'lease-based reads need checkQuorum');
  assert(resolved.readOnlyMode === 'safe' || resolved.quorumTimeouts === 1, 'a lease lasts one election timeout');
  return resolved;
}
