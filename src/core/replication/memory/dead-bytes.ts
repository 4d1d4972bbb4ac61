/**
 * Decides how much memory dead records may take under a memory limit (docs/internals/storage.md, I151). The later a
 * segment is cleaned, the fewer live records are moved and replicated, and the limit has been paid for. The module is pure.
 */
import type { MemorySums } from '../resync/memory-sums-cache.js';

/** The share of the slack that dead records may borrow. */
export const BORROWED_SLACK_SHARE = 3 / 4;
/** Dead records in open segments cannot be cleaned, and cleaning opens a segment itself. */
const UNCLEANABLE_UNITS = 3;
/** A partition logs about half as much with late cleaning, so this share of the budget holds as many of its writes. */
const BACKLOG_SHARE = 1 / 2;
/** A nearly full node has less than the whole budget anyway. */
const MAX_MARGIN_SHARE = 1 / 6;

/**
 * Returns the memory that cleaning a group to this live share would free on a node. Parity is as long as the longest
 * partition, so the sums are those of that one.
 */
export function cleanableBytesOf(
  { writtenBytes = 0, liveBytes = 0 }: MemorySums,
  liveShare: number,
  unitBytes: number,
): number {
  return Math.max(0, writtenBytes - liveBytes / liveShare - UNCLEANABLE_UNITS * unitBytes);
}

/**
 * Returns how long before a shortage cleaning begins, in bytes. The margin holds backlogs, and absorbs the writes that
 * arrive until all primaries are cleaning.
 * @param unusedBytes The memory that would be free if everything were cleaned.
 */
export function cleaningMarginBytes(unusedBytes: number, backlogBudgetBytes: number): number {
  return Math.min(BACKLOG_SHARE * backlogBudgetBytes, MAX_MARGIN_SHARE * unusedBytes);
}
