/** Builds the reply to an Append that a node cannot accept under its cluster map. */
import type { Append, AppendReply } from './messages.js';

/** @param status `not-yet` makes the primary retry shortly, and `stale` leaves it to its next map. */
export function appendRefusal(
  { group, position, epoch, joinIndex, prevIndex }: Append,
  status: 'not-yet' | 'stale',
  pressure: AppendReply['pressure'],
): AppendReply {
  const unchanged = { index: prevIndex, appliedIndex: 0, freeBytes: 0 };
  return { type: 'append-reply', group, position, status, epoch, joinIndex, ...unchanged, pressure };
}
