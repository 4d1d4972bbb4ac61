/**
 * This module is a node's side of its lease (docs/internals/replication.md, I4). A lease counts from when its heartbeat
 * was *sent*, so a delayed reply shortens the lease rather than extending it. Only the sender knows that time, and
 * records it here.
 */
import { assert } from '../../../base/assert.js';
import type { Incarnation } from '../../../base/ids.js';
import type { HeartbeatReply } from './heartbeat.js';

export interface HeldLease {
  /** When its heartbeat was sent and when it ends, on the clock of {@link LeaseHolder.begin}. */
  readonly leaseStartMs: number;
  readonly leaseEndMs: number;
  /** The index up to which the main thread must have applied the map before it uses the lease. */
  readonly mapIndex: number;
  /** The groups that the lease does not cover. */
  readonly exceptGroups: readonly number[];
}

/** The number of recent heartbeats whose replies can still count. They span far more than one lease. */
const MAX_TRACKED_HEARTBEATS = 64;

export class LeaseHolder {
  private readonly incarnation: Incarnation;
  /** The send time of each of the newest MAX_TRACKED_HEARTBEATS heartbeats, by sequence number. */
  private readonly sentMs = new Map<number, number>();
  private lastSequence = 0;
  private current: HeldLease = { leaseStartMs: -Infinity, leaseEndMs: -Infinity, mapIndex: 0, exceptGroups: [] };

  constructor(incarnation: Incarnation) {
    this.incarnation = incarnation;
  }

  /** The lease that expires last. */
  get lease(): HeldLease {
    return this.current;
  }

  /**
   * Records the send time of a heartbeat and returns its sequence number. Call it first when a heartbeat is about to be
   * sent. The clock must be monotonic.
   */
  begin(nowMs: number): number {
    const sequence = ++this.lastSequence;
    this.sentMs.set(sequence, nowMs);
    this.sentMs.delete(sequence - MAX_TRACKED_HEARTBEATS);
    assert(this.sentMs.size <= MAX_TRACKED_HEARTBEATS, 'remembered heartbeats are bounded');
    return sequence;
  }

  /** Returns the new lease, or undefined if the reply does not extend the previous one. */
  onReply(reply: HeartbeatReply): HeldLease | undefined {
    const isForOtherIncarnation = reply.incarnation !== this.incarnation;
    if (isForOtherIncarnation) return undefined;
    const sentMs = this.sentMs.get(reply.sequence);
    const isUnknown = sentMs === undefined;
    if (isUnknown) return undefined;
    const extendsNothing = reply.leaseMs <= 0;
    if (extendsNothing) return undefined;
    const leaseEndMs = sentMs + reply.leaseMs;
    const isOlder = leaseEndMs <= this.current.leaseEndMs;
    if (isOlder) return undefined;
    this.current = { leaseStartMs: sentMs, leaseEndMs, mapIndex: reply.mapIndex, exceptGroups: reply.exceptGroups };
    return this.current;
  }
}
