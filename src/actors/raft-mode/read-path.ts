/**
 * Linearizable reads (ReadIndex; Raft thesis 6.4). All reads of one event-loop iteration share one request to the
 * leader, which confirms its leadership and returns its commit index. They are answered from the local store once it
 * has applied that index.
 *
 * A request or its reply can be lost. Reads have no effects, so an unanswered request is simply repeated.
 */
import type { ReadRequest } from '../../core/store/requests.js';
import type { ScriptedTransaction } from '../../core/store/scripts.js';
import type { PendingRequest } from '../data/pending-request.js';

/** A read, or a script that may need no log entry (unlogged-scripts.ts). */
export type PendingRead = PendingRequest<ReadRequest | ScriptedTransaction>;

interface ReadBatch {
  readonly askedAtMs: number;
  readonly reads: readonly PendingRead[];
}

interface Waiting {
  readonly index: number;
  readonly reads: readonly PendingRead[];
}

export class ReadPath {
  private queue: PendingRead[] = [];
  private readonly batches = new Map<number, ReadBatch>();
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

  /** Returns the ticket of this iteration's read-index request, or undefined if no reads are queued. */
  takeBatch(nowMs: number): number | undefined {
    const reads = this.takeQueue().filter((read) => !read.settled);
    if (reads.length === 0) return undefined;
    const ticket = this.nextTicket++;
    this.batches.set(ticket, { askedAtMs: nowMs, reads });
    return ticket;
  }

  /** @param appliedIndex Lower than any real index while the store is in the middle of an entry. */
  onReady(ticket: number, index: number, appliedIndex: number): void {
    const batch = this.batches.get(ticket);
    if (batch === undefined) return;
    this.batches.delete(ticket);
    const at = this.waiting.findLastIndex((other) => other.index <= index);
    this.waiting.splice(at + 1, 0, { index, reads: batch.reads });
    this.onApplied(appliedIndex);
  }

  /** Returns the reads of a read-index request that was refused. */
  onRefused(ticket: number): readonly PendingRead[] {
    const batch = this.batches.get(ticket);
    this.batches.delete(ticket);
    return batch?.reads ?? [];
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

  /** Takes the reads of the still unanswered read-index requests sent before `beforeMs`. */
  takeUnanswered(beforeMs: number): readonly PendingRead[] {
    const reads: PendingRead[] = [];
    for (const [ticket, batch] of this.batches) {
      if (batch.askedAtMs >= beforeMs) continue;
      this.batches.delete(ticket);
      reads.push(...batch.reads.filter((read) => !read.settled));
    }
    return reads;
  }
}
