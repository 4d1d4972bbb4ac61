/**
 * The life cycle of a request on one node (docs/internals/overload.md).
 *
 *   new ──> accepted <──> queued
 *              ├<───────> forwarded ──┐
 *              ├<───────> applying ───┤ the reply is lost
 *              └<──────── in-doubt <──┘
 *
 * A request can be settled from every stage. It returns to `accepted` only when it is known to have had no effect, so
 * a request that may have been applied is neither queued nor forwarded again.
 *
 * An executor may still hold a request whose reply is lost. That object is therefore settled, and a successor enters
 * `in-doubt` in its place.
 */
export type RequestStage =
  /** No router has accepted it yet. */
  | 'new'
  /** It has had no effect. It is being routed or read, or waits for a primary, a lock, memory or a retry. */
  | 'accepted'
  /** It has had no effect, and waits for its turn on this thread or for a window (I89 a). */
  | 'queued'
  /** Another node has it, and may have applied it. */
  | 'forwarded'
  /** This node has begun to log its change. */
  | 'applying'
  /** This node is finding out whether the write was applied (writes-in-doubt.ts). */
  | 'in-doubt'
  /** It has its outcome, or a successor. Whoever still holds it drops it. */
  | 'settled';

/** Returns whether a request may go from one stage to the other. */
export function isTransition(from: RequestStage, to: RequestStage): boolean {
  switch (from) {
    case 'new':
      return to === 'accepted' || to === 'in-doubt' || to === 'settled';
    case 'accepted':
    case 'queued':
      return to !== 'new' && to !== 'in-doubt';
    case 'applying':
      // A change may take several log entries.
      return to === 'settled' || to === 'accepted' || to === 'applying';
    case 'forwarded':
    case 'in-doubt':
      return to === 'settled' || to === 'accepted';
    default:
      return false;
  }
}
