/**
 * Tracks what a leader knows about one peer's log, which determines what it may send next.
 *
 * - `probe`: the match point is unknown. The leader sends one message, and waits for its response or for a heartbeat
 *   response.
 * - `replicate`: the logs match. Messages are pipelined within the window of Inflights.
 * - `snapshot`: the peer needs entries that the leader has compacted. Nothing is sent until the snapshot has arrived.
 */
import { Inflights } from './inflights.js';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export interface ProgressLimits {
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
}

export class Progress {
  state: ProgressState = 'probe';
  /** The largest index up to which the peer's durable log is known to match the leader's. Invariant: match < next. */
  match: number;
  /** The next index to send. Entries between `match` and `next` are in flight. */
  next: number;
  /**
   * The last commit index sent. It is lowered when messages may have been lost. In state `snapshot` it equals
   * pendingSnapshot.
   */
  sentCommit = 0;
  /** In state `snapshot`, the index of the snapshot that was sent. Otherwise 0. */
  pendingSnapshot = 0;
  /** Whether the peer was heard from since the last quorum check. Always true for the leader itself. */
  recentActive: boolean;
  /** Whether the connection to the peer has failed since its last response. */
  isUnreachable = false;
  /** Whether a message is outstanding, so that no other is sent until its response or a heartbeat response arrives. */
  appendPaused = false;
  isLearner: boolean;
  readonly inflights: Inflights;

  constructor(
    limits: ProgressLimits,
    initial: {
      readonly match: number;
      readonly next: number;
      readonly isLearner: boolean;
      readonly recentActive: boolean;
    },
  ) {
    this.match = initial.match;
    this.next = initial.next;
    this.isLearner = initial.isLearner;
    this.recentActive = initial.recentActive;
    this.inflights = new Inflights(limits.maxInflightAppends, limits.maxInflightBytes);
  }

  /** Whether sending is throttled for now. */
  get paused(): boolean {
    return this.state === 'snapshot' || this.appendPaused;
  }

  becomeProbe(): void {
    // A snapshot that was sent successfully is where the next probe starts.
    const from = this.state === 'snapshot' ? Math.max(this.match, this.pendingSnapshot) : this.match;
    this.enter('probe', from + 1);
  }

  becomeReplicate(): void {
    this.enter('replicate', this.match + 1);
  }

  becomeSnapshot(snapshotIndex: number): void {
    this.enter('snapshot', snapshotIndex + 1);
    this.pendingSnapshot = snapshotIndex;
    this.sentCommit = snapshotIndex;
  }

  private enter(state: ProgressState, next: number): void {
    this.appendPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, next - 1);
    this.inflights.reset();
  }

  /** An `append` with `count` entries from `next` on has been sent. */
  sentEntries(count: number, bytes: number): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      // With a full window, only one probe for lost messages may be in flight.
      this.appendPaused = this.inflights.full;
    } else if (count > 0) {
      this.appendPaused = true;
    }
  }

  /** Whether sending `commit` could advance the peer's commit index. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records that the peer has acknowledged `index`. Returns false if the acknowledgement is stale. */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.appendPaused = false;
    return true;
  }

  /**
   * Records that the peer has rejected an append after index `rejected`, and that its log may match at `hint`. Returns
   * false if the rejection is for an older message, which a reordering network can deliver at any time.
   */
  maybeDecrease(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
      this.sentCommit = Math.min(this.sentCommit, this.next - 1);
      return true;
    }
    // Probes go one at a time, so a refusal of anything but the last one is stale.
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    this.appendPaused = false;
    return true;
  }
}
