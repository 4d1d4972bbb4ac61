/** Defines a node's status report. It is for operators, metrics and tests, and never for protocol decisions. */
import type { RaftCore } from './core.js';
import type { Progress } from './progress.js';
import type { SoftState } from './ready.js';
import type { ConfState, HardState } from './types.js';

export interface PeerStatus {
  readonly id: number;
  /**
   * `probe` sends one message at a time to find where the logs match. `snapshot` means that a snapshot is in flight.
   */
  readonly state: 'probe' | 'replicate' | 'snapshot';
  /** The largest index known to be on the peer's disk. */
  readonly match: number;
  /** The next index to send. */
  readonly next: number;
  readonly learner: boolean;
  /** Whether appends are paused because too much is in flight. */
  readonly paused: boolean;
  /** The index of the snapshot in flight, or 0. */
  readonly pendingSnapshot: number;
  /** Whether the peer was heard from since the last quorum check. */
  readonly recentlyActive: boolean;
  /** The number of `append` messages in flight. */
  readonly inflight: number;
  readonly inflightFull: boolean;
}

export interface NodeStatus {
  readonly id: number;
  readonly hardState: HardState;
  readonly softState: SoftState;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly confState: ConfState;
  /** The target of a leadership transfer, or 0. */
  readonly leadTransferee: number;
  /** The peers in ascending order of id. Empty unless this node is leader. */
  readonly peers: readonly PeerStatus[];
}

export function nodeStatus(core: RaftCore): NodeStatus {
  return {
    id: core.id,
    hardState: core.hardState,
    softState: core.softState,
    applied: core.log.applied,
    firstIndex: core.log.firstIndex(),
    lastIndex: core.log.lastIndex(),
    confState: core.tracker.conf,
    leadTransferee: core.leadTransferee,
    peers: core.role === 'leader' ? Array.from(core.tracker.members(), peerStatus) : [],
  };
}

function peerStatus([id, progress]: readonly [number, Progress]): PeerStatus {
  return {
    id,
    state: progress.state,
    match: progress.match,
    next: progress.next,
    learner: progress.isLearner,
    paused: progress.paused,
    pendingSnapshot: progress.pendingSnapshot,
    recentlyActive: progress.recentActive,
    inflight: progress.inflights.count,
    inflightFull: progress.inflights.full,
  };
}
