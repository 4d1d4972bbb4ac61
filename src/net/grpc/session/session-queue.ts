/**
 * Holds the requests of a session until they may be sent. A node accepts a limited number of requests per session at a
 * time (maxRequestsPerSession, maxAnnouncedBytes). Further requests wait here in order until they time out.
 */
import type { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { KvReply } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KvRequest } from '../../../protocol/requests.js';
import type { RpcCall } from '../../link/rpc-channel.js';
import { streamedValueOf } from '../../protocols/pieces/large-requests.js';

export interface PendingCall extends RpcCall {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  /** The start time on the clock of real-timers.ts, which all times in this file use. */
  readonly startedAtMs: number;
  readonly forwarded: boolean;
  /** Whether the entire request has been written to a connected stream, so that the node may execute it. */
  mayHaveApplied: boolean;
  /** The pacer batch in which the request was sent in full, or 0 if none. */
  batch: number;
  /** Whether the request has been announced on the stream and its large value is still to be sent. */
  announced: boolean;
  /** The size of the request's large value, counted from when it leaves `largeQueue` until `releaseLarge`. */
  largeBytes: number;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
  readonly removeAbortListener: (() => void) | undefined;
}

export class SessionQueue {
  /** The number of pending requests that the node may know of; at most maxRequestsPerSession. Callers only read it. */
  sentRequests = 0;
  private readonly isPending: (open: PendingCall) => boolean;
  private queue: PendingCall[] = [];
  /** Requests with large values. They wait for the node's first message, and then until they fit the budget. */
  private readonly largeQueue: PendingCall[] = [];
  /** The sum of `largeBytes` over all requests; at most maxAnnouncedBytes, unless it is a single value. */
  private largeBytes = 0;

  /** @param isPending Returns false for a request that has ended while it waited. */
  constructor(isPending: (open: PendingCall) => boolean) {
    this.isPending = isPending;
  }

  /** The number of requests that wait only for a batch. */
  get length(): number {
    return this.queue.length;
  }

  /** The number of those that the node would accept now. */
  get sendable(): number {
    return Math.min(this.queue.length, LIMITS.maxRequestsPerSession - this.sentRequests);
  }

  get hasLarge(): boolean {
    return this.largeQueue.length > 0;
  }

  get hasWriteIds(): boolean {
    return this.queue.some(({ request }) => request.writeId !== undefined);
  }

  add(open: PendingCall): void {
    if (streamedValueOf(open.request) === undefined) this.queue.push(open);
    else this.largeQueue.push(open);
  }

  /** Moves as many requests with large values to the main queue as the budget allows. */
  admitLarge(): void {
    let taken = 0;
    for (const next of this.largeQueue) {
      const bytes = streamedValueOf(next.request)?.length ?? 0;
      if (this.largeBytes > 0 && this.largeBytes + bytes > LIMITS.maxAnnouncedBytes) break;
      taken++;
      if (!this.isPending(next)) continue;
      next.largeBytes = bytes;
      this.largeBytes += bytes;
      this.queue.push(next);
    }
    this.largeQueue.splice(0, taken);
  }

  /** Removes the requests of the next message, which count as sent from now on, and returns them encoded. */
  takeBatch<Encoded>(encode: (open: PendingCall) => Encoded): Encoded[] {
    const batch: Encoded[] = [];
    let bytes = 0;
    let taken = 0;
    for (const next of this.queue) {
      const size = requestBytes(next.request);
      if (this.sentRequests === LIMITS.maxRequestsPerSession) break;
      if (batch.length > 0 && bytes + size > LIMITS.maxSessionBatchBytes) break;
      taken++;
      if (!this.isPending(next)) continue;
      // A large value follows in pieces.
      bytes += size - next.largeBytes;
      this.sentRequests++;
      batch.push(encode(next));
    }
    if (taken === this.queue.length) this.queue = [];
    else this.queue.splice(0, taken);
    return batch;
  }

  /** Removes the requests that wait only for a batch. */
  takeAdmitted(): readonly PendingCall[] {
    return this.queue.splice(0);
  }

  takeAll(): readonly PendingCall[] {
    return [...this.queue.splice(0), ...this.largeQueue.splice(0)];
  }

  onSettled(open: PendingCall): void {
    if (open.mayHaveApplied || open.announced) this.sentRequests--;
  }

  /** Returns the budget of the request's large value, and whether another one may now be admitted. */
  releaseLarge(open: PendingCall): boolean {
    const { largeBytes } = open;
    this.largeBytes -= largeBytes;
    open.largeBytes = 0;
    return largeBytes > 0 && this.hasLarge;
  }
}
