/**
 * Tracks what a near cache holds from one node over one link (docs/internals/replication.md, I30). It has no socket or
 * timer, so the simulator can run it too. A promise counts from when it was requested, so it expires here before it
 * does at the node, however long the reply takes.
 */
import { isAscii } from 'node:buffer';
import { assertNever } from '../../base/assert.js';
import { ALL_KEYS, type InvalidatedKeys } from '../../core/store/watch/invalidations.js';
import type { Found, HeldKey, Promised, ReadAnswer, Term, ToHolder, ToNode } from '../../service/near/messages.js';
import type { Copies, Lease } from './copies.js';

/**
 * Receives the result of a read, or undefined if the read must take the normal path. The bytes are borrowed for the
 * call.
 */
export type OnFound = (found: Found | undefined) => void;

interface Asked {
  readonly atMs: number;
  /** The name of the key, or undefined for a renewal. */
  readonly name: string | undefined;
  onFound: OnFound | undefined;
  next: Asked | undefined;
}

export class Holding {
  private readonly copies: Copies;
  private readonly send: (message: ToNode) => void;
  private readonly nowMs: () => number;
  /** The leases by partition. */
  private readonly leases = new Map<number, Lease>();
  /** The head of a linked list of unanswered requests, oldest first. */
  private first: Asked | undefined;
  private last: Asked | undefined;
  /** The reads that the node has deferred, by request number, oldest first. */
  private readonly putOff = new Map<number, Asked>();
  private putOffCount = 0;
  private isRenewing = false;

  constructor(copies: Copies, send: (message: ToNode) => void, nowMs: () => number) {
    this.copies = copies;
    this.send = send;
    this.nowMs = nowMs;
  }

  /** When the oldest unanswered request was sent, or Infinity if there is none. */
  get owesSinceMs(): number {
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
    const forgotten: HeldKey[] = [];
    for (const [partition, lease] of this.leases) {
      for (const tag of lease.forgotten) forgotten.push({ partition, tag });
      [lease.forgetting, lease.forgotten] = [lease.forgotten, lease.forgetting];
    }
    this.ask({ type: 'renew', hits, forgotten }, undefined, undefined);
    return true;
  }

  onMessage(message: ToHolder): void {
    if (message.type === 'recall') {
      this.drop(message.partition, message.tag);
      return this.send({ type: 'released' });
    }
    if (message.type === 'late') {
      const asked = this.putOff.get(message.number);
      this.putOff.delete(message.number);
      return asked && this.onAnswer(asked, message.answer);
    }
    const asked = this.first;
    if (asked === undefined) return; // The link is closed.
    this.first = asked.next;
    asked.next = undefined;
    switch (message.type) {
      case 'found':
      case 'declined':
        return this.onAnswer(asked, message);
      case 'put-off':
        return void this.putOff.set(this.putOffCount++, asked);
      case 'renewed':
        this.isRenewing = false;
        for (const term of message.terms) this.extend(term, asked);
        for (const { forgetting } of this.leases.values()) forgetting.clear();
        return;
      default:
        assertNever(message, 'message to a near cache');
    }
  }

  /**
   * Redirects reads that have waited since before `beforeMs` to the normal path, along with all reads queued behind
   * them.
   */
  giveUp(beforeMs = Infinity): void {
    const owed = [...this.putOff.values()].filter(({ atMs }) => atMs < beforeMs);
    if (this.owesSinceMs < beforeMs) for (let asked = this.first; asked; asked = asked.next) owed.push(asked);
    for (const asked of owed) {
      const { onFound } = asked;
      asked.onFound = undefined;
      onFound?.(undefined);
    }
  }

  /** Called when the link has closed or is about to. No further requests are sent. */
  close(): void {
    for (const partition of this.leases.keys()) this.drop(partition, ALL_KEYS);
    this.giveUp();
    this.first = undefined;
    this.putOff.clear();
    this.send({ type: 'goodbye' });
  }

  private ask(message: ToNode, name: string | undefined, onFound: OnFound | undefined): void {
    const asked = { atMs: this.nowMs(), name, onFound, next: undefined };
    if (this.first === undefined || this.last === undefined) this.first = asked;
    else this.last.next = asked;
    this.last = asked;
    this.send(message);
  }

  private onAnswer(asked: Asked, answer: ReadAnswer): void {
    if (answer.type === 'declined') return asked.onFound?.(undefined);
    if (answer.promised !== undefined) this.keep(asked, answer, answer.promised);
    asked.onFound?.(answer);
  }

  private keep(asked: Asked, { value, version }: Found, promised: Promised): void {
    const { tag, ttlMs } = promised;
    const { name, atMs } = asked;
    const lease = this.extend(promised, asked);
    if (name === undefined || lease.forgetting.has(tag)) return;
    const text = value && Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1');
    const endMs = ttlMs === 0 ? undefined : atMs + ttlMs;
    this.copies.add({ name, text, isAscii: value !== null && isAscii(value), version, endMs, lease, tag });
  }

  private extend({ partition, forMs }: Term, { atMs }: Asked): Lease {
    let lease = this.leases.get(partition);
    if (lease === undefined) {
      lease = { untilMs: -Infinity, byTag: new Map(), forgotten: new Set(), forgetting: new Set() };
      this.leases.set(partition, lease);
    }
    lease.untilMs = Math.max(lease.untilMs, atMs + forMs);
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
