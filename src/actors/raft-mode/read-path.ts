/**
 * Linearizable reads (ReadIndex; Raft thesis 6.4). All reads of one event-loop iteration share one request to the
 * leader, which confirms its leadership and returns its commit index. They are answered from the local store once it
 * has applied that index.
 *
 * A request or its reply can be lost. An index is valid for all reads that arrived before it was requested, so a later
 * request replaces a lost one, and a reply counts however late it is.
 */
import { NO_ITEMS } from '../../base/short-lists.js';
import type { ReadRequest } from '../../protocol/requests.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';
import type { PendingRequest } from '../data/pending-request.js';

/** A read, or a script that may need no log entry (unlogged-scripts.ts). */
export type PendingRead = PendingRequest<ReadRequest | ScriptedTransaction>;

/** A read-index request that is unanswered for this long is repeated. */
const RETRY_MS = 300;

interface Waiting {
  readonly index: number;
  readonly reads: readonly PendingRead[];
}

export class ReadPath {
  private queue: PendingRead[] = [];
  /** The unconfirmed reads by the first ticket that covers them, in ascending order. */
  private readonly batches = new Map<number, readonly PendingRead[]>();
  private askedAtMs = 0;
  /**
   * The waiting reads in ascending index order. Later requests may be answered earlier, so the list is kept sorted on
   * insertion.
   */
  private waiting: Waiting[] = [];
  private nextTicket = 1;
  private readonly answer: (read: PendingRead) => void;

  /** @param answer Answers one read from the store's current state. */
  constructor(answer: (read: PendingRead) => void) {
    this.answer = answer;
  }

  add(read: PendingRead): void {
    this.queue.push(read);
  }

  takeQueue(): PendingRead[] {
    const { queue } = this;
    this.queue = [];
    return queue;
  }

  /** Returns the ticket of this iteration's read-index request, or undefined if none is needed. */
  takeBatch(nowMs: number): number | undefined {
    const reads = this.takeQueue().filter((read) => !read.settled);
    if (reads.length === 0 && !this.isRetryDue(nowMs)) return undefined;
    this.askedAtMs = nowMs;
    if (reads.length > 0) this.batches.set(this.nextTicket, reads);
    return this.nextTicket++;
  }

  isRetryDue(nowMs: number): boolean {
    for (const [ticket, reads] of this.batches) {
      if (reads.some(({ settled }) => !settled)) return nowMs - this.askedAtMs > RETRY_MS;
      this.batches.delete(ticket);
    }
    return false;
  }

  /** @param appliedIndex Lower than any real index while the store is in the middle of an entry. */
  onReady(ticket: number, index: number, appliedIndex: number): void {
    this.waitFor(index, this.takeUnanswered(ticket));
    this.onApplied(appliedIndex);
  }

  /** Holds confirmed reads until `onApplied` reports the index. */
  waitFor(index: number, reads: readonly PendingRead[]): void {
    if (reads.length > 0)
      this.waiting.splice(this.waiting.findLastIndex((other) => other.index <= index) + 1, 0, { index, reads });
  }

  onApplied(appliedIndex: number): void {
    while (this.waiting[0] !== undefined && this.waiting[0].index <= appliedIndex) {
      for (const read of this.waiting.shift()?.reads ?? []) this.answer(read);
    }
  }

  /**
   * While the entry at `index` is being applied, answers the reads that need no later entry and are unaffected by the
   * rest of this one. Scripts wait, because they may access keys that they do not declare.
   */
  onEntryStarted(index: number, isSettled: (key: Uint8Array) => boolean): void {
    this.waiting = this.waiting.flatMap((each) => {
      if (each.index > index) return each;
      const reads: PendingRead[] = [];
      for (const read of each.reads) {
        const { request } = read;
        if (request.type !== 'transaction' && 'key' in request && isSettled(request.key)) this.answer(read);
        else reads.push(read);
      }
      return reads.length === 0 ? [] : { index: each.index, reads };
    });
  }

  /** Takes the unconfirmed reads that the ticket covers. */
  takeUnanswered(lastTicket: number): readonly PendingRead[] {
    let reads: readonly PendingRead[] = NO_ITEMS;
    for (const [ticket, batch] of this.batches) {
      if (ticket > lastTicket) break;
      this.batches.delete(ticket);
      reads = reads.length === 0 ? batch : reads.concat(batch);
    }
    return reads;
  }
}
