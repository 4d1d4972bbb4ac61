/**
 * Defines the durable log as the shell writes it, and the contract that both sides may rely on. It is implemented on
 * lmdb (disk/lmdb) and in memory for the simulator; `test/core/raft/raft-log-contract.ts` checks every implementation
 * against this contract.
 *
 * The log stores:
 * - the entries base+1..last, where *base* is the last discarded entry (compacted, or covered by a received snapshot),
 *   whose term is kept;
 * - the hard state;
 * - the latest snapshot's metadata and description (the data is in files, which are durable before they are recorded
 *   here);
 * - the node's identity.
 *
 * The applied index is not stored: after a restart, everything after the snapshot is applied again.
 *
 * I0: the log is compacted, and a received snapshot acknowledged, only when the snapshot's data is durable on this
 * node.
 *
 * The order of the indexes is checked on every write and on open:
 *   base <= snapshot <= commit <= last.
 */
import type { ClusterId, NodeId, RaftId } from '../../base/ids.js';
import type { ConfState, Entry, HardState, RaftStorage, Snapshot } from './types.js';

/** The identity of the node that owns the log. */
export interface LogIdentity {
  readonly nodeId: NodeId;
  readonly raftId: RaftId;
  readonly mode: 'raft' | 'ecc';
  /** Undefined until the node knows its cluster. */
  readonly clusterId: ClusterId | undefined;
}

/** The state that one Ready asks to persist. A Ready can be passed directly. */
export interface LogBatch {
  readonly hardState: HardState | undefined;
  /**
   * Contiguous entries that replace the stored ones from the first one's index on. They are retained, so their `data`
   * must never change.
   */
  readonly entries: readonly Entry[];
  /**
   * A snapshot received from the leader, whose data is durable on this node. The stored log is dropped, and `entries`
   * begin after the snapshot.
   */
  readonly snapshot: Snapshot | undefined;
}

/**
 * Every method is one transaction: when it returns, all of it is durable, and when it throws, nothing has changed. The
 * exception is a change of only the commit index, which is written with the next batch. Losing it is harmless except in
 * the case that `commitDurably` covers. After DISK_FULL or DATA_CORRUPT the log accepts no more writes.
 *
 * A log that has `deferUntilDurable` returns before its writes are durable. They become durable in the order in which
 * they were made.
 */
export interface RaftLog extends RaftStorage {
  /** The log's location, for error messages. */
  readonly location: string;

  /** Runs `task` once all writes so far are durable. Returns false, and does not run it, if they are durable already. */
  deferUntilDurable?(task: () => void): boolean;

  /** Returns the node's identity, or undefined in a fresh log. */
  identity(): LogIdentity | undefined;

  /**
   * Sets the identity fields that are not set yet. A field never changes once set: a node that has lost its log returns
   * under a new identity.
   * @throws InvariantViolation on a change.
   */
  setIdentity(identity: LogIdentity): void;

  /**
   * Records that the log may now contain formats of this cluster version, so that releases that do not support it
   * refuse the directory. It has no effect unless the version is higher than before.
   */
  raiseVersion(clusterVersion: number): void;

  /**
   * Sets the membership at index 0, for the nodes that found a cluster together. It may be set again until there is an
   * identity.
   * @throws InvariantViolation unless the log is empty and has no identity.
   */
  bootstrap(confState: ConfState): void;

  /**
   * @throws InvariantViolation if the batch leaves a gap, goes back in term, would replace a committed entry, or has a
   *   snapshot that is not ahead of the commit index.
   */
  append(batch: LogBatch): void;

  /**
   * Raises the commit index to at least `commit`, and makes it durable. It must be called before a membership change at
   * `commit` takes effect: a node that restarted without knowing of the change would request votes from nodes that may
   * be gone permanently.
   * @throws InvariantViolation if the entry is not in the log.
   */
  commitDurably(commit: number): void;

  /**
   * Records a locally taken snapshot whose data is durable. The entries are unchanged.
   * @throws InvariantViolation if it is older than the current snapshot, or refers to an entry that is not in the log.
   */
  recordSnapshot(snapshot: Snapshot): void;

  /**
   * Discards the remaining entries up to `throughIndex`, which is at most the snapshot's index (I0).
   * @throws InvariantViolation if `throughIndex` is beyond the snapshot.
   */
  compact(throughIndex: number): void;
}
