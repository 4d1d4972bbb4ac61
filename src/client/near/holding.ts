/**
 * Tracks what a near cache holds from one node over one link (docs/internals/near-caches.md, I30). It has no socket or
 * timer, so the simulator can run it too. A promise counts from when it was requested, so it expires here before it
 * does at the node, however long the reply takes.
 */
import { isAscii } from 'node:buffer';
import { assertNever } from '../../base/assert.js';
import { ALL_KEYS, type InvalidatedKeys } from '../../protocol/invalidated-keys.js';
import type {
  Found,
  HeldKey,
  LeasedKey,
  ReadResult,
  LeaseTerm,
  ToHolder,
  ToNode,
} from '../../service/near/messages.js';
import type { Copies, Lease } from './copies.js';

/**
 * Receives the result of a read, or undefined if the read must take the normal path. The bytes are borrowed for the
 * call.
 */
export type OnFound = (found: Found | undefined) => void;

interface PendingRequest {
  readonly atMs: number;
  /** The name of the key, or undefined for a renewal. */
  readonly name: string | undefined;
  onFound: OnFound | undefined;
  next: PendingRequest | undefined;
}

export class Holding {
  private readonly copies: Copies;
  private readonly send: (message: ToNode) => void;
  private readonly nowMs: () => number;
  /** The leases by partition. */
  private readonly leases = new Map<number, Lease>();
  /** The head of a linked list of unanswered requests, oldest first. */
  private first: PendingRequest | undefined;
  private last: PendingRequest | undefined;
  /** The reads that the node has deferred, by request number, oldest first. */
  private readonly deferred = new Map<number, PendingRequest>();
  private deferredCount = 0;
  private isRenewing = false;

  constructor(copies: Copies, send: (message: ToNode) => void, nowMs: () => number) {
    this.copies = copies;
    this.send = send;
    this.nowMs = nowMs;
  }

  /** When the oldest unanswered request was sent, or Infinity if there is none. */
  get pendingSinceMs(): number {
    return this.first?.atMs ?? Infinity;
  }

  /** @param name The name under which the copy is stored. */
  read(name: string, key: Uint8Array, onFound: OnFound): void {
    this.ask({ type: 'read', key }, name, onFound);
  }

  /**
   * Sends a renewal. Returns false if the previous one is still in flight.
   * @param hits The number of hits, for the node's metrics.
   */
  renew(hits: number): boolean {
    if (this.isRenewing) return false;
    this.isRenewing = true;
    const dropped: HeldKey[] = [];
    for (const [partition, lease] of this.leases) {
      for (const tag of lease.unreportedDrops) dropped.push({ partition, tag });
      [lease.reportingDrops, lease.unreportedDrops] = [lease.unreportedDrops, lease.reportingDrops];
    }
    this.ask({ type: 'renew', hits, dropped }, undefined, undefined);
    return true;
  }

  onMessage(message: ToHolder): void {
    if (message.type === 'recall') {
      this.drop(message.partition, message.tag);
      return this.send({ type: 'released' });
    }
    if (message.type === 'late') {
      const pending = this.deferred.get(message.number);
      this.deferred.delete(message.number);
      return pending && this.onAnswer(pending, message.answer);
    }
    const pending = this.first;
    if (pending === undefined) return; // The link is closed.
    this.first = pending.next;
    pending.next = undefined;
    switch (message.type) {
      case 'found':
      case 'declined':
        return this.onAnswer(pending, message);
      case 'put-off':
        return void this.deferred.set(this.deferredCount++, pending);
      case 'renewed':
        this.isRenewing = false;
        for (const term of message.terms) this.extend(term, pending);
        for (const { reportingDrops } of this.leases.values()) reportingDrops.clear();
        return;
      default:
        assertNever(message, 'message to a near cache');
    }
  }

  /**
   * Redirects reads that have waited since before `beforeMs` to the normal path, along with all reads queued behind
   * them.
   */
  failPending(beforeMs = Infinity): void {
    const owed = [...this.deferred.values()].filter(({ atMs }) => atMs < beforeMs);
    if (this.pendingSinceMs < beforeMs)
      for (let pending = this.first; pending; pending = pending.next) owed.push(pending);
    for (const pending of owed) {
      const { onFound } = pending;
      pending.onFound = undefined;
      onFound?.(undefined);
    }
  }

  /** Called when the link has closed or is about to. No further requests are sent. */
  close(): void {
    for (const partition of this.leases.keys()) this.drop(partition, ALL_KEYS);
    this.failPending();
    this.first = undefined;
    this.deferred.clear();
    this.send({ type: 'goodbye' });
  }

  private ask(message: ToNode, name: string | undefined, onFound: OnFound | undefined): void {
    const pending = { atMs: this.nowMs(), name, onFound, next: undefined };
    if (this.first === undefined || this.last === undefined) this.first = pending;
    else this.last.next = pending;
    this.last = pending;
    this.send(message);
  }

  private onAnswer(pending: PendingRequest, answer: ReadResult): void {
    if (answer.type === 'declined') return pending.onFound?.(undefined);
    if (answer.hold !== undefined) this.keep(pending, answer, answer.hold);
    pending.onFound?.(answer);
  }

  private keep(pending: PendingRequest, { value, version }: Found, hold: LeasedKey): void {
    const { tag, ttlMs } = hold;
    const { name, atMs } = pending;
    const lease = this.extend(hold, pending);
    if (name === undefined || lease.reportingDrops.has(tag)) return;
    const text = value && Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1');
    const endMs = ttlMs === 0 ? undefined : atMs + ttlMs;
    this.copies.add({ name, text, isAscii: value !== null && isAscii(value), version, endMs, lease, tag });
  }

  private extend({ partition, durationMs }: LeaseTerm, { atMs }: PendingRequest): Lease {
    let lease = this.leases.get(partition);
    if (lease === undefined) {
      lease = { untilMs: -Infinity, byTag: new Map(), unreportedDrops: new Set(), reportingDrops: new Set() };
      this.leases.set(partition, lease);
    }
    lease.untilMs = Math.max(lease.untilMs, atMs + durationMs);
    return lease;
  }

  private drop(partition: number, tag: InvalidatedKeys): void {
    const lease = this.leases.get(partition);
    if (lease === undefined) return;
    if (tag !== ALL_KEYS) return this.copies.remove(lease.byTag.get(tag));
    for (const copy of lease.byTag.values()) this.copies.remove(copy);
    // The node has dropped its lease as well.
    lease.untilMs = -Infinity;
  }
}
