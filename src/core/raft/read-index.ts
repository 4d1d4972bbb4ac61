/**
 * Implements linearizable reads without a log entry (Raft thesis, 6.4). A read may be answered at the commit index at
 * the time of its arrival, once a quorum has confirmed that this node was still leader after that time.
 *
 * Each waiting read gets the next value of a counter that never repeats during this object's lifetime. Heartbeats carry
 * the newest value, responses echo it, and a response confirms every read up to the value that it carries. The caller's
 * context is only passed through, so a read cannot be confirmed by another read with the same context, or by a response
 * to a read of an earlier incarnation.
 */
import { quorumIndex, type Quorum } from './quorum.js';

export interface PendingRead {
  /** The raft id of the requesting node, which is this node's own for a local read. */
  readonly from: number;
  readonly context: Uint8Array;
}

interface WaitingRead extends PendingRead {
  readonly counter: number;
  /** The commit index when the read arrived. */
  readonly index: number;
}

export interface ConfirmedRead extends PendingRead {
  readonly index: number;
}

export class ReadQueue {
  /** Reads that arrived before this leader had committed an entry of its term; their index is not known yet. */
  private postponed: PendingRead[] = [];
  /** The waiting reads in arrival order, so counters and indexes ascend. */
  private waiting: WaitingRead[] = [];
  private counter = 0;
  /** The newest counter that each peer has confirmed. */
  private readonly confirmedBy = new Map<number, number>();

  get size(): number {
    return this.postponed.length + this.waiting.length;
  }

  /** The counter for the next heartbeats: that of the newest read, or 0 if no read is waiting for a quorum. */
  get newestCounter(): number {
    return this.waiting.at(-1)?.counter ?? 0;
  }

  postpone(read: PendingRead): void {
    this.postponed.push(read);
  }

  takePostponed(): readonly PendingRead[] {
    const reads = this.postponed;
    this.postponed = [];
    return reads;
  }

  /** Adds a read that waits for a quorum's confirmation. */
  add({ from, context }: PendingRead, commitIndex: number): void {
    this.counter++;
    this.waiting.push({ from, context, counter: this.counter, index: commitIndex });
  }

  /** Whether `counter` has ever been sent out. */
  hasIssued(counter: number): boolean {
    return counter <= this.counter;
  }

  /** `peer` has answered a heartbeat that carried `counter`. */
  acknowledge(peer: number, counter: number): void {
    this.confirmedBy.set(peer, Math.max(counter, this.confirmedBy.get(peer) ?? 0));
  }

  /** Removes and returns the reads that a quorum has confirmed. The leader always counts as confirming. */
  takeConfirmed(quorum: Quorum, leader: number): readonly ConfirmedRead[] {
    const confirmed = quorumIndex(quorum, (id) => (id === leader ? this.counter : (this.confirmedBy.get(id) ?? 0)));
    const count = this.waiting.findIndex((read) => read.counter > confirmed);
    return this.waiting.splice(0, count === -1 ? this.waiting.length : count);
  }

  /** Drops all reads when this node loses leadership; the requesters retry. The counter is not reset. */
  clear(): void {
    this.postponed = [];
    this.waiting = [];
    this.confirmedBy.clear();
  }
}
