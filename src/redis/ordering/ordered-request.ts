/** The requests that a connection orders by their keys (connection-order.ts), and how they report their outcomes. */
import { PendingRequest } from '../../actors/data/pending-request.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { detach } from '../../base/scheduling/detach.js';
import { releaseReply } from '../../protocol/replies.js';
import type { KeyRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import { resultForUnstorable } from '../spec/unstorable-keys.js';
import type { AccessMode } from './key-order.js';
import type { Generation } from './write-order.js';

/** The part of `ConnectionOrder` to which a request reports its progress. */
interface Ordering {
  readonly hasWaiters: boolean;
  defer(task: () => void): void;
  onPlaced(request: OrderedRequest): void;
  acceptAnswer(request: OrderedRequest): boolean;
  onResent(request: OrderedRequest): void;
  repeat(request: OrderedRequest): void;
  onOver(request: OrderedRequest): void;
}

/** A request that is ordered by its key. */
export abstract class OrderedRequest extends PendingRequest {
  /** Set once the request has entered the ordering. */
  order: Ordering | undefined;
  hash = 0;
  mode: AccessMode = 'reads';
  /** See `Begin`. */
  ticket = 0;
  /** Set for a data write in ecc mode. */
  generation: Generation | undefined;
  /** The lane that a large write blocks until it is answered. */
  heldLane: number | undefined;

  /** Called with the request's answer or failure. It must call `leave` before it reports a result. */
  abstract onAnswer(outcome: KvAnswer | DcacheError): void;

  /** Answers a request that never reaches the store. */
  replyUnstorable(request: KeyRequest): void {
    let answer: KvAnswer;
    try {
      answer = resultForUnstorable(request);
    } catch (error) {
      return this.onAnswer(asDcacheError(error));
    }
    this.onAnswer(answer);
  }

  override onPlaced(): void {
    this.hasLogPosition = true;
    this.order?.onPlaced(this);
  }

  protected answered(answer: KvAnswer): void {
    if (this.maybeRepeat()) releaseReply(answer);
    else this.onAnswer(answer);
  }

  protected refused(error: DcacheError): void {
    const revealsState = error.code === 'WRONG_TYPE' || error.code === 'VALUE_TOO_LARGE';
    if (!revealsState || !this.maybeRepeat()) this.onAnswer(error);
  }

  /** Repeats a read whose outcome may be older than that of an earlier one. */
  private maybeRepeat(): boolean {
    const { order } = this;
    if (this.mode !== 'reads' || order === undefined || order.acceptAnswer(this)) return false;
    order.defer(order.repeat.bind(order, this));
    return true;
  }

  /** Requests that waited for this one start after the store has finished its current work. */
  protected leave(): void {
    const { order } = this;
    if (order === undefined) return;
    if (order.hasWaiters) order.defer(order.onOver.bind(order, this));
    else order.onOver(this);
  }
}

/** See `RedisClient`. */
export type OnResult = (answer: KvAnswer) => Promise<unknown> | undefined;

/** Receives the outcome of a request. */
export interface OutcomeListener {
  onOutcome(outcome: KvAnswer | DcacheError): void;
  /** See `Caller`. It is called at most once. */
  onPlaced?(): void;
}

/** The connection to which requests belong. */
export interface RequestsOwner {
  /** Closes the connection at once, and releases all that its requests hold (I201). */
  abort(): void;
  /** Records the error, and aborts. */
  readonly onInternalError: (error: unknown) => void;
}

/** A request that has no reply slot. V8 initializes the fields of a class slowly once it has more than four subclasses. */
export class ListenedRequest extends OrderedRequest {
  private readonly connection: RequestsOwner;
  private readonly listener: OutcomeListener;

  constructor(connection: RequestsOwner, listener: OutcomeListener) {
    super();
    this.connection = connection;
    this.listener = listener;
  }

  override onPlaced(): void {
    const isFirst = !this.hasLogPosition;
    super.onPlaced();
    if (isFirst) this.listener.onPlaced?.();
  }

  onReplyLost(): void {
    this.connection.abort();
  }

  onAnswer(outcome: KvAnswer | DcacheError): void {
    this.leave();
    this.listener.onOutcome(outcome);
  }
}

/** Returns a request that settles a promise. */
export function promised(
  connection: RequestsOwner,
  resolve: (answer: KvAnswer) => void,
  reject: (error: unknown) => void,
  onResult?: OnResult,
): OrderedRequest {
  return new ListenedRequest(connection, {
    onOutcome: (outcome) => {
      if (outcome instanceof DcacheError) return reject(outcome);
      const served = onResult?.(outcome);
      if (served === undefined) resolve(outcome);
      else detach(served, reject, resolve.bind(undefined, outcome));
    },
  });
}
