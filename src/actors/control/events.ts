/** The events that the control actor sends to its owner on the main thread, in order. They are plain data. */
import type { LabelsOf } from '../../base/metrics.js';
import type { Dictionaries } from '../../core/cluster/dictionaries/dictionaries.js';
import type { DiscoveryView } from '../../core/cluster/discovery/discovery-view.js';
import type { ClusterHealth } from '../../core/cluster/health/node-health.js';
import type { GroupEpoch, UnavailableGroup } from '../../core/cluster/leases/heartbeat.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import type { Users } from '../../core/cluster/users/users.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { DropReason, Refusal } from '../../core/raft/messages.js';
import type { Entry } from '../../core/raft/types.js';
import type { SnapshotFile } from '../snapshots/snapshot-files.js';

export interface SnapshotToRestore {
  readonly file: SnapshotFile;
  readonly index: number;
  readonly term: number;
  /** The number of verdicts on void writes that precede it, unless that is 0 (I166). */
  readonly verdictCount?: number;
}

export type ControlEvent =
  /** The view has changed. */
  | { readonly type: 'view'; readonly view: ClusterView }
  /**
   * The users have changed or are known for the first time. The first such event says that the node has caught up (I65).
   */
  | { readonly type: 'users'; readonly users: Users }
  /**
   * The dictionaries in effect from `index` on. Earlier log entries may still need dictionaries that have been dropped.
   */
  | { readonly type: 'dictionaries'; readonly index: number; readonly dictionaries: Dictionaries }
  /**
   * Proposal `ticket` was appended to this node's log at `index` in `term`. It has taken effect if the entry applied at
   * `index` has that term, and has definitely not if that entry has another term.
   */
  | { readonly type: 'proposed'; readonly ticket: number; readonly index: number; readonly term: number }
  /** Proposal `ticket` was dropped and has definitely not taken effect. */
  | { readonly type: 'not-proposed'; readonly ticket: number; readonly reason: DropReason }
  /** Reads with `ticket` may be answered once `index` is applied. */
  | { readonly type: 'read-ready'; readonly ticket: number; readonly index: number }
  | { readonly type: 'read-refused'; readonly ticket: number; readonly reason: Refusal }
  /** Entries to apply in order. The receiver acknowledges them by reporting the last index as `applied`. */
  | { readonly type: 'committed'; readonly entries: readonly Entry[] }
  /** The state in this file replaces everything applied so far. It is acknowledged like `committed`. */
  | ({ readonly type: 'restore' } & SnapshotToRestore)
  /** In raft mode, the state from which a replay starts, or starts again because its next entry has been compacted. */
  | {
      readonly type: 'replay-start';
      readonly ticket: number;
      readonly snapshot: SnapshotToRestore | undefined;
      readonly dictionaries: Dictionaries;
    }
  /** The next entries of a replay. After the last ones, the next `committed` follows without a gap. */
  | { readonly type: 'replay'; readonly ticket: number; readonly entries: readonly Entry[]; readonly isLast: boolean }
  /**
   * In ecc mode, follows every `committed` and `restore` with the cluster map as of `index`. The receiver acknowledges
   * this event with `applied` instead of those events.
   */
  | { readonly type: 'map'; readonly index: number; readonly map: ClusterMap }
  /** In ecc mode, the leader asks this node to stop serving in these epochs. */
  | { readonly type: 'let-go'; readonly groups: readonly GroupEpoch[] }
  /** In ecc mode, the leader waits for this node to hand over these groups gracefully. See HeartbeatReply. */
  | { readonly type: 'hand-over'; readonly groups: readonly GroupEpoch[] }
  /** In ecc mode, this node is leaving, but the leader refuses to remove it from all its groups. */
  | { readonly type: 'leave-refused' }
  /** In ecc mode, the groups that currently have too few members up, according to the leader. */
  | { readonly type: 'unavailable-groups'; readonly unavailableGroups: readonly UnavailableGroup[] }
  /** In ecc mode, the live primaries that this node cannot reach, according to the leader. */
  | { readonly type: 'unreachable'; readonly primaries: readonly string[] }
  /** In ecc mode, the groups that only a lack of memory keeps from healing, according to the leader. */
  | { readonly type: 'awaiting-room'; readonly groups: readonly GroupEpoch[] }
  /** The leader's latest evaluation of all nodes. It is empty while no leader sends one. */
  | { readonly type: 'health'; readonly health: ClusterHealth }
  /** What this node knows about the Sentinel directory has changed. */
  | { readonly type: 'discovery'; readonly view: DiscoveryView }
  /**
   * The log has grown enough that a snapshot should be taken and reported to the control side with `snapshotWritten`.
   */
  | { readonly type: 'snapshot-due' }
  /** A peer failed to authenticate as a node of this cluster. */
  | { readonly type: 'connection-refused'; readonly reason: LabelsOf<'refusedConnections'>['reason'] }
  /** The reason why the node cannot participate; it keeps retrying. Undefined means that the obstacle is gone. */
  | { readonly type: 'obstacle'; readonly message: string | undefined };
