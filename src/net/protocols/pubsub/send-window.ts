/**
 * Bounds the messages and invalidations that this node has sent and that are not delivered yet, and thereby the backlog
 * of every receiver. Further messages wait here in order. Keyspace events and invalidations have no publisher that could
 * wait, so the replies to writes queue behind them instead.
 */
import { Fifo } from '../../../base/fifo.js';
import { type ClientWork, WorkSequence } from '../../../base/scheduling/work-queue.js';
import type { Caller } from '../../../protocol/replies.js';
import { type KvRequest, mayChange } from '../../../protocol/requests.js';
import { REQUEST_BYTES } from '../../link/request-intake.js';

export const WINDOW_BYTES = 8 * 1024 * 1024;

export class SendWindow {
  private readonly waiting = new Fifo<() => void>();
  private readonly sequence: WorkSequence;
  private bytes = 0;

  constructor(work: ClientWork) {
    this.sequence = new WorkSequence(work, 'publish');
  }

  get isOpen(): boolean {
    return this.bytes < WINDOW_BYTES && this.waiting.length === 0;
  }

  /** Runs `task` after all earlier ones, once the window is open. */
  whenOpen(task: () => void): void {
    if (this.isOpen) task();
    else this.waiting.push(task);
  }

  /** Counts a request until `delivered` resolves. */
  async count<Result>(payloadBytes: number, delivered: Promise<Result>): Promise<Result> {
    this.bytes += REQUEST_BYTES + payloadBytes;
    const result = await delivered;
    this.bytes -= REQUEST_BYTES + payloadBytes;
    if (this.waiting.length > 0 && this.sequence.length === 0) this.sequence.add(this.runNext);
    return result;
  }

  /** Returns the caller to use for a request. While the window is full, it delays the reply to a write. */
  throttle(request: KvRequest, caller: Caller): Caller {
    if (this.isOpen || !mayChange(request)) return caller;
    return {
      clientNumber: caller.clientNumber ?? 0,
      hasDeadline: caller.hasDeadline ?? true,
      onReply: (reply) => this.whenOpen(() => caller.onReply(reply)),
      onFailure: (error) => caller.onFailure(error),
      onPlaced: () => caller.onPlaced?.(),
      extendDeadline: (nowMs) => caller.extendDeadline?.(nowMs),
    };
  }

  private readonly runNext = (): boolean => {
    if (this.bytes >= WINDOW_BYTES) return false;
    this.waiting.shift()?.();
    return this.waiting.length > 0;
  };
}
