/** Defines what nodes exchange about the keys that their clients wait for or track. */

/** A position in a wait queue, as the client's node requests it. */
export interface Ticket {
  /** An id that is unique among that node's tickets. */
  readonly id: number;
  readonly key: Uint8Array;
  /**
   * The kind of waiter. If one waiter finds nothing, neither would the others of its kind. It is empty for a waiter
   * that only reads, which has its own queue.
   */
  readonly kind: string;
  /** When the wait began, in ms since 1970 on that node's clock. */
  readonly sinceMs: number;
  /**
   * Whether the client has already queued at another node or over a link that broke. Others that have waited longer may
   * then be about to arrive.
   */
  readonly isBack: boolean;
  /**
   * Set for a client that reserves the elements of a list or sorted set. A `move` pushes to
   * another key, and keeps its wake-up until the clients of that key have been served.
   */
  readonly reserves?: 'pop' | 'move' | undefined;
}

export type Position = Pick<Ticket, 'id' | 'sinceMs'>;

/** With `present`, the client is woken for a key that has just been written. With `left`, it is not in the queue. */
export type WakeReason = 'present' | 'unknown' | 'left';

/** A node's wait queues as one node reaches them over one link. Calls arrive in order. */
export interface WaitQueueOwner {
  /**
   * Joins the queue, or reports that the last wake-up found nothing. A changed `sinceMs` declines that wake-up instead
   * (I95). Resolves when the client is woken or has left.
   */
  untilWoken(ticket: Ticket): Promise<WakeReason>;
  /** Gives tickets new start times. They take effect with the wake-up that is declined next. */
  reposition(positions: readonly Position[]): void;
  leave(id: number): void;
}

export interface InterestChange {
  /** The kind of change. `prefixes` replaces the earlier prefixes, which apply to names in any database. */
  readonly type: 'track' | 'untrack' | 'prefixes';
  readonly names: readonly Uint8Array[];
}
